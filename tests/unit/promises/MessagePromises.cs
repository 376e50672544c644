using System.Collections;
using System.Globalization;
using System.Net;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.TestHarness.Compatibility;
using OverlayNet.Tools;

namespace OverlayNet.UnitTests.Promises;

/// <summary>
/// Every JSON object that is sent, printed or stored, by the name it has in the API's document, with its fields: <c>--json</c> prints the
/// API's answers as they are.
/// </summary>
internal static class MessagePromises
{
    // What neighbours say to us: their promise.
    private static readonly Type[] Neighbours = [typeof(EtcdJson), typeof(DockerJson)];

    public static void List(PromiseList list)
    {
        var contexts = ProgramAssemblies.All.Prepend(typeof(Node).Assembly).SelectMany(assembly => assembly.GetTypes())
            .Where(type => type.IsSubclassOf(typeof(JsonSerializerContext)) && !Neighbours.Contains(type));
        foreach (var context in contexts)
        {
            var json = (JsonSerializerContext)context.GetProperty("Default", BindingFlags.Public | BindingFlags.Static)!.GetValue(null)!;
            // The generator makes a property for every type that can be reached.
            foreach (var property in context.GetProperties().Where(property => property.PropertyType.IsAssignableTo(typeof(JsonTypeInfo))))
            {
                var type = (JsonTypeInfo)property.GetValue(json)!;
                if (type.Kind == JsonTypeInfoKind.Object)
                    List(list, type);
            }
        }
    }

    /// <summary>Of a route: <c>Network[]</c>.</summary>
    public static string Name(Type type, JsonSerializerOptions options)
    {
        var single = Nullable.GetUnderlyingType(type) ?? type;
        if (single == typeof(string) || single == typeof(IPAddress)
            || single == typeof(IPNetwork) || single == typeof(DateTimeOffset) || single == typeof(Uri)
            || single == typeof(byte[]) || single == typeof(TimeSpan) || single.IsEnum)
            return "string";
        if (single == typeof(bool))
            return "boolean";
        if (single == typeof(double) || single == typeof(float))
            return "number";
        if (single.IsPrimitive)
            return "integer";
        if (single == typeof(JsonElement) || single.IsAssignableTo(typeof(JsonNode)) || single == typeof(object))
            return "anything";
        var info = options.GetTypeInfo(single);
        return info.Kind switch
        {
            JsonTypeInfoKind.Enumerable => $"{Name(info.ElementType!, options)}[]",
            JsonTypeInfoKind.Dictionary => $"{Name(info.ElementType!, options)}-by-name",
            _ => single.Name,
        };
    }

    private static void List(PromiseList list, JsonTypeInfo type)
    {
        // What is neither written nor read is no part of the message.
        var fields = type.Properties.Where(property => !property.IsExtensionData && (property.Get ?? (object?)property.Set) is not null)
            .ToList();
        list.Add(type.Type.Name, fields.Where(field => field.IsRequired).Select(field => $"!{field.Name}"));
        var initial = type.Type.GetConstructor(Type.EmptyTypes) is null ? null : Activator.CreateInstance(type.Type);
        // Whoever asks may leave out what is not demanded; whoever is answered counts on what cannot be null.
        var asks = type.Type.Name.EndsWith("Request", StringComparison.Ordinal);
        foreach (var field in fields)
        {
            list.Add($"{type.Type.Name}.{field.Name}", [
                Name(field.PropertyType, type.Options),
                .. !asks && !field.IsGetNullable && Nullable.GetUnderlyingType(field.PropertyType) is null
                    ? ["always"]
                    : Array.Empty<string>(),
                .. initial is null || field.IsRequired || field.Get is null
                    ? Array.Empty<string>()
                    : [$"default={Default(field.Get(initial))}"],
                .. Words(field.PropertyType, type.Options),
            ]);
        }
    }

    private static IEnumerable<string> Words(Type type, JsonSerializerOptions options)
    {
        var single = Nullable.GetUnderlyingType(type) ?? type;
        return single.IsEnum
            ? Enum.GetValues(single).Cast<object>().Select(
                value => $"={JsonSerializer.Serialize(value, options.GetTypeInfo(single)).Trim('"')}")
            : [];
    }

    /// <summary>Null, zero, false and empty are all "not said".</summary>
    private static string Default(object? value) => value switch
    {
        null or false or "" => "none",
        IEnumerable many and not string => many.Cast<object>().Any() ? string.Join(',', many.Cast<object>()) : "none",
        Enum word => Convert.ToInt32(word, CultureInfo.InvariantCulture) == 0 ? "none" : word.ToString(),
        ValueType number when number.Equals(Activator.CreateInstance(number.GetType())) => "none",
        _ => Convert.ToString(value, CultureInfo.InvariantCulture)!,
    };
}
