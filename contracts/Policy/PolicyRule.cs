using System.Globalization;
using System.Net;

namespace OverlayNet.Contracts;

/// <summary>The ports of a rule. The default value stands for all ports of all protocols.</summary>
/// <param name="Protocol">TCP, UDP, or ICMP for ping alone.</param>
public readonly record struct PolicyPorts(int Protocol, int First, int Count)
{
    public const int Icmp = 1, Tcp = 6, Udp = 17;

    public bool IsAll => Protocol == 0;

    /// <summary>The narrowest that cover a flow.</summary>
    public static PolicyPorts Of(PolicyFlow flow) => flow.Protocol switch
    {
        Tcp or Udp when flow.Port > 0 => new(flow.Protocol, flow.Port, 1),
        Icmp => new(Icmp, 0, 0),
        _ => default,
    };

    /// <summary>Every rule also allows ping.</summary>
    public bool Cover(int protocol, int port) =>
        IsAll || protocol == Icmp || (protocol == Protocol && port >= First && port < First + Count);

    /// <summary>As it follows a destination, with the colon.</summary>
    public override string ToString() => Protocol switch
    {
        0 => "",
        Icmp => ":icmp",
        _ => string.Create(CultureInfo.InvariantCulture, $":{PortText.Range(First, Count)}{(Protocol == Udp ? "/udp" : "")}"),
    };
}

/// <summary>Allows connections from one name to ports of another.</summary>
/// <param name="To">For <see cref="Range"/>, its text: an address, or a CIDR.</param>
public sealed record PolicyRule(string From, string To, PolicyPorts Ports)
{
    /// <summary>The outside addresses that it names; null: it names a group or one of <see cref="PolicyNames"/>.</summary>
    public IPNetwork? Range { get; init; }

    /// <summary>The narrowest rule that allows a flow. An address on the internet stays an address only if it is asked for.</summary>
    public static PolicyRule For(PolicyFlow flow, bool namesAddresses = false) =>
        new(flow.From[0], PolicyNames.IsOutside(flow.To) && !namesAddresses ? flow.To[^1] : flow.To[0], PolicyPorts.Of(flow));

    public string Destination() => (To.Contains(':') && !Ports.IsAll ? $"[{To}]" : To) + Ports;

    public override string ToString() => $"{From} {Destination()}";
}
