using System.Globalization;
using System.Net;

namespace OverlayNet.Vip.Ingress;

/// <summary>Consecutive ports on some of a host's addresses.</summary>
/// <param name="Protocol">IPPROTO_TCP or IPPROTO_UDP.</param>
/// <param name="On">The host's addresses in this prefix; null: all except the loopback addresses.</param>
public readonly record struct PortRange(byte Protocol, IPNetwork? On, ushort First, int Count)
{
    internal bool Covers(int port) => port >= First && port < First + Count;

    internal bool Covers(IPAddress address) => On?.Contains(address) ?? !IPAddress.IsLoopback(address);

    /// <summary>As in <c>tcp 80-89 on 10.0.0.0/8</c>. Rules have this as their comment, by which the next daemon reads them back.</summary>
    public override string ToString() => string.Create(CultureInfo.InvariantCulture,
        $"{(Protocol == VipPort.Tcp ? "tcp" : "udp")} {First}-{First + Count - 1} on {On?.ToString() ?? "all"}");

    /// <returns>Null: the text does not begin as <see cref="ToString"/> writes it.</returns>
    internal static PortRange? Parse(string? text) =>
        text?.Split(' ', '-') is [("tcp" or "udp") and var protocol, var from, var to, "on", var on, ..]
        && ushort.TryParse(from, CultureInfo.InvariantCulture, out var first)
            && ushort.TryParse(to, CultureInfo.InvariantCulture, out var last)
            ? new PortRange(protocol == "tcp" ? VipPort.Tcp : VipPort.Udp, IPNetwork.TryParse(on, out var prefix) ? prefix : null, first,
                last - first + 1)
            : null;
}
