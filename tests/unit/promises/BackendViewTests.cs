using System.Reflection;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Tools;

namespace OverlayNet.UnitTests.Promises;

/// <summary>
/// Only the backend view and the registry read the stored fields that backends are made of: any other reader would have its own idea of
/// which backends there are. The compiled code is searched, because many types have a <c>Servers</c> or <c>Backends</c>.
/// </summary>
public sealed class BackendViewTests
{
    private const byte Call = 0x28, CallVirtual = 0x6f;
    private const BindingFlags Declared =
        BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Instance | BindingFlags.Static | BindingFlags.DeclaredOnly;

    private static readonly HashSet<MethodBase> RawFields =
    [
        Getter<Service>(nameof(Service.Backends)), Getter<ExternalBackend>(nameof(ExternalBackend.Servers)),
        Getter<ExternalBackend>(nameof(ExternalBackend.DrainingSinceUnixMs)), Getter<RemoteService>(nameof(RemoteService.Servers)),
        Getter<RemoteService>(nameof(RemoteService.Panic)), Getter<Endpoint>(nameof(Endpoint.FurtherServices)),
        Getter<Endpoint>(nameof(Endpoint.RampEighths)), Getter<Endpoint>(nameof(Endpoint.Port)),
        Getter<HealthCheck>(nameof(HealthCheck.PanicPercent)), typeof(OverlayNet.Vip.Health.Panic).GetMethod("On")!,
    ];

    [Fact]
    public void Only_the_view_and_the_registry_read_the_stored_fields_of_backends()
    {
        var readers = ProgramAssemblies.All.SelectMany(assembly => assembly.GetTypes())
            .Where(ReadsRawField).Select(Outermost).Distinct().ToList();

        Assert.Contains(typeof(HealthChange), readers);
        // It prepares a write: it resolves the host names of external backends.
        Assert.Equal(["BackendNames"],
            readers.Where(type => type.Namespace != typeof(Snapshot).Namespace
                && !type.IsAssignableTo(typeof(System.Text.Json.Serialization.JsonSerializerContext)))
                .Select(type => type.Name).Order(StringComparer.Ordinal));
    }

    private static MethodInfo Getter<T>(string property) => typeof(T).GetProperty(property)!.GetMethod!;

    private static Type Outermost(Type type) => type.DeclaringType is { } outer ? Outermost(outer) : type;

    private static bool ReadsRawField(Type type) => type.GetMethods(Declared).Concat<MethodBase>(type.GetConstructors(Declared))
        .Select(method => method.GetMethodBody()?.GetILAsByteArray() ?? [])
        .Any(code => Enumerable.Range(0, Math.Max(0, code.Length - 4))
            .Any(at => code[at] is Call or CallVirtual && IsRawField(type.Module, BitConverter.ToInt32(code, at + 1))));

    private static bool IsRawField(Module module, int token)
    {
        // Members of other assemblies are in table 0x0a (MemberRef, ECMA-335 II.22.25).
        try
        {
            return token >> 24 == 0x0a && RawFields.Contains(module.ResolveMethod(token)!);
        }
        catch (Exception e) when (e is ArgumentException or BadImageFormatException)
        {
            // The bytes were an operand, or the method is generic.
            return false;
        }
    }
}
