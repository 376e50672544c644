using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>
/// Rules of a host that stop what other nodes ask its published ports for. Other clients may be kept away on purpose. Pure.
/// </summary>
internal static class PublishedFilter
{
    public const string Check = "firewall.published";
    private const int AnyPort = 49152;

    // The network's end of its link to the host, where published ports are led (overlay/Transit).
    private static readonly IPAddress Inside4 = IPAddress.Parse("169.254.64.1"), Inside6 = IPAddress.Parse("fd6f:7665:726c:6179::1");

    public static IEnumerable<Diagnosed> Judge(RegistrySnapshot snapshot, NamespaceReading host, Ruleset rules, Node self)
    {
        var stopped =
            from service in snapshot.Services
            from port in service.Ports
            where port is { Published: > 0, Mode: PublishMode.Ingress } && port.On?.Contains(self.Address) != false
                && service.AllowFrom is null
            from peer in snapshot.Nodes
            where peer.Id != self.Id && !peer.Witness && peer.Address.AddressFamily == self.Address.AddressFamily
            let refusal = Stops(snapshot, host, rules, self, peer.Address, service, port)
            where refusal is not null
            select (Name: $"{port.Protocol.ToString().ToUpperInvariant()} {Text.Number(port.Published)}", Port: port, Refusal: refusal!);
        // One rule is one fault, however many ports it closes.
        foreach (var rule in stopped.GroupBy(packet => packet.Refusal.ToString()))
        {
            var (_, port, refusal) = rule.First();
            var names = string.Join(", ", rule.Select(packet => packet.Name).Distinct());
            yield return Diagnosed.Error(Check, names, $"this host's firewall blocks connections to published ports: {names}", rule.Key,
                refusal.ForwardRemedy($"{Text.Word(port.Protocol)} dport {Text.Number(port.Published)}"));
        }
    }

    /// <summary>Whether a finding explains that a port does not answer.</summary>
    public static bool Explains(Finding finding, int port) =>
        finding.Check == Check && finding.Object.Split([' ', ',']).Contains(Text.Number(port));

    private static Refusal? Stops(RegistrySnapshot snapshot, NamespaceReading host, Ruleset rules, Node self, IPAddress client,
        Service service, ServicePort port)
    {
        var protocol = port.Protocol == PortProtocol.Udp ? FilteredPacket.Udp : FilteredPacket.Tcp;
        var packet = new FilteredPacket(client, self.Address, protocol, AnyPort, port.Published, host.Having(self.Address)?.Name);
        if (RulesetWalk.Stops(rules, packet, "ingress", "prerouting") is { } refusal)
            return refusal;
        var network = snapshot.Networks.FirstOrDefault(known => known.Id == service.NetworkId)?.Name;
        return host.Links.FirstOrDefault(
            link => link.Alias?.EndsWith($":{self.Id}:{network}", StringComparison.Ordinal) == true) is { } link
            ? RulesetWalk.Stops(
                rules, packet with
                {
                    Destination = self.Address.AddressFamily == AddressFamily.InterNetwork ? Inside4 : Inside6,
                    Output = link.Name,
                    Translated = true,
                }, "forward")
            : null;
    }
}
