using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>A port or range that Docker publishes.</summary>
/// <param name="Address">The host's address; null: all.</param>
/// <param name="Published">Null: Docker chooses a free port.</param>
internal sealed record SourcePort(Place Place, string? Address, SourcePortRange? Published, SourcePortRange Target, string Protocol)
{
    /// <summary>It is open only on hosts that run a container of the service.</summary>
    public bool IsHostMode { get; init; }

    /// <summary>Its address is the default of a bridge network, which the override file replaces.</summary>
    public bool InheritsAddress { get; init; }

    public bool IsOnAllAddresses => Address is null or "0.0.0.0" or "::";

    /// <summary>The container's port, as <c>--port</c> and <c>docker run -p</c> both take it.</summary>
    public string TargetSpec => Protocol == "tcp" ? $"{Target}" : $"{Target}/{Protocol}";

    /// <summary>As <c>docker run -p</c> takes it.</summary>
    public override string ToString() => Address is null
        ? Published is null ? TargetSpec : $"{Published}:{TargetSpec}"
        : $"{(Address.Contains(':', StringComparison.Ordinal) ? $"[{Address}]" : Address)}:{Published}:{TargetSpec}";
}

internal readonly record struct SourcePortRange(int First, int Last)
{
    public int Count => Last - First + 1;

    public (UInt128 First, UInt128 Last) Numbers => ((uint)First, (uint)Last);

    /// <returns>Null: neither <c>PORT</c> nor <c>FIRST-LAST</c>.</returns>
    public static SourcePortRange? Parse(string? text) =>
        text is not null && PortSyntax.ParseRange(text) is var (first, count) ? new SourcePortRange(first, first + count - 1) : null;

    public bool Contains(int port) => First <= port && port <= Last;

    public override string ToString() => PortText.Range(First, Count);
}
