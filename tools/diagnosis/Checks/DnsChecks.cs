using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Each stage of name resolution, with its latency: the network's resolver over UDP and TCP, and every upstream server.</summary>
internal static class DnsChecks
{
    private static readonly DoctorCheck UpstreamCheck = DoctorChecks.DnsUpstream;

    public static IEnumerable<Diagnosed> Run(CheckupInput input, List<DoctorStage> stages)
    {
        var questions = new List<Func<(DoctorStage, List<Diagnosed>)>>();
        // That a daemon which does not run answers nobody is said once.
        foreach (var network in input.Networks.Where(
            network => input.Node.Condition == DaemonCondition.Running && network is { Reading: not null, Own: not null }))
        {
            foreach (var (source, gateway) in new[] { (network.Own!.Address4, network.Network.Gateway4),
                (network.Own.Address6, network.Network.Gateway6) })
            {
                if (source is null || gateway is null)
                    continue;
                foreach (var tcp in new[] { false, true })
                    questions.Add(() => Resolver(input, network, source, gateway, tcp));
            }
        }
        IReadOnlyList<(DoctorStage Stage, List<Diagnosed> Found)> own = [], upstreams = [];
        SideBySide.Run(() => own = SideBySide.Run(questions, question => question()),
            () => upstreams = SideBySide.Run([.. input.UpstreamServers], server => Upstream(input, server)));
        stages.AddRange(own.Concat(upstreams).Select(answer => answer.Stage));
        var findings = own.Concat(upstreams).SelectMany(answer => answer.Found);
        // The daemon knows which names each server has, and reports those that have lost all their servers.
        return upstreams.Any(answer => answer.Stage.Ok) ? findings
            : findings.Select(one => one.Finding.Check == UpstreamCheck.Id ? AsOutage(one.Finding) : one);
    }

    /// <summary>What is wrong with an upstream server that has answered over at least one transport. Pure.</summary>
    /// <remarks>A server for internal names rightly refuses the root zone. The daemon reports one that refuses real queries too.</remarks>
    public static string? Problem(DnsProbeResult udp, DnsProbeResult tcp)
    {
        static string Says(DnsProbeResult result) => result.Message is { } message ? $"answers {message.Rcode}" : "does not answer";
        return (udp.IsConclusive && tcp.IsConclusive) || (udp.Message?.Rcode, tcp.Message?.Rcode) is ("REFUSED", "REFUSED") ? null
            : Says(udp) == Says(tcp) ? $"{Says(udp)} over UDP and TCP"
            : udp.IsConclusive || tcp.Message is null ? $"{Says(tcp)} over TCP, so names with large answers do not resolve"
            : $"{Says(udp)} over UDP";
    }

    /// <summary>Upstream servers that are this resolver itself, or a stub on loopback, which may ask this resolver again.</summary>
    public static Diagnosed? Loop(IPAddress upstream, IEnumerable<IPAddress> own)
    {
        if (IPAddress.IsLoopback(upstream))
            return DoctorChecks.DnsLoop.Diagnose(upstream.ToString(),
                $"upstream DNS server {upstream} is a loopback address and does not answer: nothing listens there, " +
                    "or a local stub resolver forwards queries back to OverlayNet",
                "127.0.0.53 is systemd-resolved's stub",
                "set dns.upstreams in overlaynetd.yaml to the real DNS servers ('resolvectl status' lists them)");
        return own.Contains(upstream)
            ? DoctorChecks.DnsLoop.Diagnose(upstream.ToString(),
                $"upstream DNS server {upstream} is this node's own resolver, so forwarded queries would loop",
                "/etc/resolv.conf or dns.upstreams lists this address", "set dns.upstreams in overlaynetd.yaml to the real DNS servers")
            : null;
    }

    private static (DoctorStage, List<Diagnosed>) Resolver(CheckupInput input, NetworkView network, IPAddress source, IPAddress gateway,
        bool tcp)
    {
        using var netns = NamedNamespaces.OpenPinned(network.Netns);
        var name = input.Node.Snapshot.ClusterDomain;
        var result = DnsProbe.AskTwice(time => DnsProbe.Ask(netns, source, gateway, name, DnsProbe.Ns, time, tcp));
        var (transport, @object) = (tcp ? "TCP" : "UDP", $"{gateway} of network {network.Network.Name}");
        var stage = Stage($"{network.Network.Name}: {gateway} over {transport}", result);
        if (result.Message?.Rcode == "NOERROR" || !input.Remains(network))
            return (stage, []);
        if (result.Message is { Rcode: var code })
            return (stage with { Ok = false }, [DoctorChecks.DnsServfail.Diagnose(@object,
                $"this node's DNS resolver answers {code} for the cluster domain over {transport}", $"NS query for {name}",
                code == "SERVFAIL" ? "run 'overlaynet status' to check that this node has received the cluster's state"
                    : $"look for a rule that redirects DNS: ip netns exec {network.Netns} nft list ruleset")]);
        var verdict = input.Probes.Follow(DoctorChecks.DnsSilent.Id, Probe(tcp, source, new IPEndPoint(gateway, 53)),
            ProbePath.InNetwork(network.Own!));
        var silent =
            DoctorChecks.DnsSilent.Diagnose(@object, $"this node's DNS resolver does not answer over {transport}: {result.Problem}",
            $"NS query for {name} from {source}; {verdict.Evidence}",
            verdict.Cause is { IsRule: true } ? "fix the firewall.dns problem" : verdict.Cause?.Remedy ?? "check the daemon's log");
        return (stage, verdict.Cause is not { IsRule: true } rule ? [silent] :
        [
            silent, DoctorChecks.FirewallDns.Diagnose(verdict, $"{transport} 53 in network {network.Network.Name}",
                $"a firewall rule in namespace {network.Netns} blocks DNS queries from containers", rule.Remedy),
        ]);
    }

    private static (DoctorStage, List<Diagnosed>) Upstream(CheckupInput input, IPEndPoint server)
    {
        var upstream = server.Address;
        var own = input.Networks.SelectMany(network => new[] { network.Network.Gateway4, network.Network.Gateway6 }).OfType<IPAddress>()
            .Concat(input.Host.Addresses.Where(entry => input.Host.NameOf(entry.Interface) == "lo").Select(entry => entry.Address));
        (string Name, ushort Type, bool Tcp)[] queries =
            [(".", DnsProbe.Ns, false), (".", DnsProbe.Ns, true), (DnsProbe.Version, DnsProbe.Txt, false)];
        var answers = SideBySide.Run(queries, query => DnsProbe.AskTwice(
            time => DnsProbe.Ask(input.Node.Host, null, upstream, query.Name, query.Type, time, query.Tcp, server.Port)));
        var (results, result) = (answers.Take(2).ToList(), answers.FirstOrDefault(one => one.Message is not null, answers[0]));
        // A stub on loopback that answers, such as systemd-resolved's, is as good as any other server.
        if (!(IPAddress.IsLoopback(upstream) && result.Message is not null) && Loop(upstream, own) is { } loop)
            return (new DoctorStage { Name = $"upstream {upstream}", Ok = false, Detail = "forwarding loop" }, [loop]);
        var stage = Stage($"upstream {upstream}", result);
        if (result.Message is not null && results.TrueForAll(one => one.Message is null))
            return (stage, [UpstreamCheck.Diagnose(upstream.ToString(),
                $"upstream DNS server {upstream} is running, but does not answer for the root zone, so public names may not resolve",
                $"it answers {DnsProbe.Version} in class CH", "unless the site has no internet, check that server's forwarders")]);
        if ((result.Message is null ? $"does not answer: {result.Problem}" : Problem(results[0], results[1])) is not { } problem)
            return (stage, []);
        var verdict = results.All(one => one.Message is not null) ? null : input.Probes.Follow(UpstreamCheck.Id,
            Probe(tcp: results[0].Message is not null, null, server), ProbePath.BetweenHosts(input.Node.NodeId, null));
        return (stage, [UpstreamCheck.Diagnose(upstream.ToString(), $"upstream DNS server {upstream} {problem}",
            verdict is { IsAnswered: false } ? verdict.Evidence : "NS query for the root zone", verdict?.Cause?.Remedy
                ?? "start or correct the DNS server, allow UDP and TCP port 53 to it, or remove it from dns.upstreams or dns.domains")
            .Concerning(verdict?.About ?? [])]);
    }

    private static ProbePacket Probe(bool tcp, IPAddress? source, IPEndPoint server) =>
        new(tcp ? ProbeProtocol.Tcp : ProbeProtocol.Udp, source, server.Address, server.Port);

    private static Diagnosed AsOutage(Finding finding) =>
        new(finding with { Severity = Severity.Error, Message = $"{finding.Message}; names outside the cluster cannot be resolved" });

    private static DoctorStage Stage(string name, DnsProbeResult result) =>
        new()
        {
            Name = name,
            Ok = result.Message is not null,
            Milliseconds = Math.Round(result.Took.TotalMilliseconds, 2),
            Detail = result.Message?.Rcode ?? result.Problem ?? "",
        };
}
