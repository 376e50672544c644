using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace OverlayNet.Daemon.Consul;

/// <param name="Path">It may end in <c>{id}</c>, <c>{name}</c>, <c>{state}</c> or <c>{key}</c>, which may all contain slashes.</param>
internal abstract record ConsulRoute(string Method, string Path)
{
    /// <param name="path">As the client sent it. The web server's version has lost dot segments and some of the encoding.</param>
    /// <returns>The decoded argument; null: the path is not this route's.</returns>
    public string? Match(string path)
    {
        if (Path.IndexOf('{') is not (> 0 and var start))
            return path.TrimEnd('/').Equals(Path, StringComparison.OrdinalIgnoreCase) ? "" : null;
        if (!path.AsSpan().StartsWith(Path.AsSpan(0, start), StringComparison.OrdinalIgnoreCase))
            return null;
        var argument = Path[start..] == "{id}" ? path[start..] : path[start..].TrimEnd('/');
        return argument.Length > 0 || Path[start..] == "{key}" ? Uri.UnescapeDataString(argument) : null;
    }
}

internal sealed record ReadRoute(string Path, Func<ConsulView, ReadResult> Render) : ConsulRoute("GET", Path)
{
    /// <inheritdoc cref="ConsulView(ConsulCall, bool)"/>
    public bool IsLocal { get; init; }

    /// <summary>Its answer and its index never change.</summary>
    public bool IsConstant { get; init; }

    public long IndexOf(ConsulView view) => IsConstant ? 1 : view.Index;
}

internal sealed record WriteRoute(string Path, Func<ConsulAgent, ConsulCall, Task> Act) : ConsulRoute("PUT", Path);

internal sealed record ReadResult(byte[] Body, int Status = StatusCodes.Status200OK, string? ContentType = "application/json")
{
    public static ReadResult Json<T>(T value, JsonTypeInfo<T> type) => new(JsonSerializer.SerializeToUtf8Bytes(value, type));
}
