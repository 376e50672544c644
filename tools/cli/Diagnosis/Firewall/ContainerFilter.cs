using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>Rules inside a container that stop its own packets.</summary>
internal static class ContainerFilter
{
    private const int AnyPort = 49152;

    /// <summary>What keeps clients from a server of the container.</summary>
    /// <returns>The rule and what undoes it; null: none surely does, or nobody can look.</returns>
    public static (string Rule, string Remedy)? AgainstClients(Endpoint endpoint, IPAddress client, IPAddress server, int port)
    {
        var question = new FilteredPacket(client, server, FilteredPacket.Tcp, AnyPort, port);
        return Find(endpoint, "tcp", question, isServer: true);
    }

    /// <summary>What keeps the container from a name server.</summary>
    /// <inheritdoc cref="AgainstClients"/>
    public static (string Rule, string Remedy)? AgainstNames(Endpoint endpoint, IPAddress client, IPAddress server)
    {
        var question = new FilteredPacket(client, server, FilteredPacket.Udp, AnyPort, 53);
        return Find(endpoint, "udp", question, isServer: false);
    }

    private static (string, string) Say(Endpoint endpoint, Refusal refusal, string accept) =>
        (refusal.ToString(), $"ip netns exec {Path.GetFileName(endpoint.Netns)} {refusal.Remedy(accept)}");

    private static FilteredPacket Answer(FilteredPacket question) => question with
    {
        Source = question.Destination,
        Destination = question.Source,
        SourcePort = question.DestinationPort,
        DestinationPort = question.SourcePort,
        State = "established",
    };

    private static (string, string)? Find(Endpoint endpoint, string protocol, FilteredPacket question, bool isServer)
    {
        try
        {
            using var netns = NamespaceReading.Open(endpoint.Netns);
            if (Ruleset.Read(netns) is not { } rules)
                return null;
            var (there, back) = isServer ? (RulesetWalk.Incoming, RulesetWalk.Outgoing) : (RulesetWalk.Outgoing, RulesetWalk.Incoming);
            var port = Output.Text.Number(question.DestinationPort);
            return RulesetWalk.Stops(rules, question, there) is { } stopped ? Say(endpoint, stopped, $"{protocol} dport {port}")
                : RulesetWalk.Stops(rules, Answer(question), back) is { } lost ? Say(endpoint, lost, $"{protocol} sport {port}")
                : null;
        }
        catch (KernelException)
        {
            // It has ended meanwhile.
            return null;
        }
    }
}
