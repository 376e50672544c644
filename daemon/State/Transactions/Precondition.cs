using System.Security.Cryptography;
using System.Text.Json;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// The versions of an object that the current request may change (If-Match). It is ambient like <see cref="PeerRequestScope"/>, and
/// <see cref="Draft.Require"/> checks it within the transaction.
/// </summary>
/// <param name="type">Of the object that the request is about.</param>
/// <param name="tags">Entity tags with their quotes, or <c>*</c>.</param>
internal sealed class Precondition(Type type, IReadOnlyList<string> tags)
{
    private static readonly AsyncLocal<Precondition?> Current = new();
    private Type? _type = type;

    /// <returns>Null: the current request has none for objects of this type.</returns>
    public static Precondition? For<T>() => Current.Value is { } current && current._type == typeof(T) ? current : null;

    /// <summary>A hash of the object and not its revision: workers have no revisions of objects, and a restore reuses them.</summary>
    public static string TagOf(ReadOnlySpan<byte> json) => $"\"{Convert.ToHexStringLower(SHA256.HashData(json).AsSpan(0, 12))}\"";

    public async Task RunAsync(Func<Task> work)
    {
        Current.Value = this;
        try
        {
            await work();
        }
        finally
        {
            End();
        }
    }

    /// <summary>Later transactions are unconditional: they complete a change that has begun, or outlive the request.</summary>
    public void End() => _type = null;

    /// <inheritdoc cref="CheckTag"/>
    public void Check<T>(T value) where T : class => CheckTag(TagOf(JsonSerializer.SerializeToUtf8Bytes(value, Kinds.Of<T>().Json)));

    /// <exception cref="RegistryException">412: the object has another version.</exception>
    public void CheckTag(string tag)
    {
        if (tags is not ["*"] && !tags.Contains(tag))
            throw Refuse.PreconditionFailed(string.Join(", ", tags));
    }
}
