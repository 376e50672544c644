using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Each stage of name resolution, with its latency: the network's resolver over UDP and TCP, and every upstream server.</summary>
internal static class DnsChecks
{
    private const string UpstreamCheck = "dns.upstream";
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1);

    public static IEnumerable<Diagnosed> Run(CheckupInput input, List<DoctorStage> stages)
    {
        var questions = new List<Func<(DoctorStage, Diagnosed?)>>();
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
        var upstreams = (input.Upstreams ?? []).Select(text => IPEndPoint.TryParse(text, out var known) ? known : null)
            .OfType<IPEndPoint>().Distinct().ToList();
        foreach (var upstream in upstreams)
            questions.Add(() => Upstream(input, upstream));
        var answers = SideBySide.Run(questions, question => question());
        stages.AddRange(answers.Select(answer => answer.Item1));
        var findings = answers.Select(answer => answer.Item2).OfType<Diagnosed>();
        // The daemon knows which names each server has, and reports those that have lost all their servers.
        return answers.TakeLast(upstreams.Count).Any(answer => answer.Item1.Ok) ? findings
            : findings.Select(one => one.Finding.Check == UpstreamCheck ? AsOutage(one.Finding) : one);
    }

    /// <summary>Upstream servers that are this resolver itself, or a stub on loopback, which may ask this resolver again.</summary>
    public static Diagnosed? Loop(IPAddress upstream, IEnumerable<IPAddress> own)
    {
        if (IPAddress.IsLoopback(upstream))
            return Diagnosed.Error("dns.loop", upstream.ToString(),
                $"upstream DNS server {upstream} is a loopback address and does not answer: nothing listens there, " +
                    "or a local stub resolver forwards queries back to OverlayNet",
                "127.0.0.53 is systemd-resolved's stub",
                "set dns.upstreams in overlaynetd.yaml to the real DNS servers ('resolvectl status' lists them)");
        return own.Contains(upstream)
            ? Diagnosed.Error("dns.loop", upstream.ToString(),
                $"upstream DNS server {upstream} is this node's own resolver, so forwarded queries would loop",
                "/etc/resolv.conf or dns.upstreams lists this address", "set dns.upstreams in overlaynetd.yaml to the real DNS servers")
            : null;
    }

    private static (DoctorStage, Diagnosed?) Resolver(CheckupInput input, NetworkView network, IPAddress source, IPAddress gateway,
        bool tcp)
    {
        using var netns = NamedNamespaces.OpenPinned(network.Netns);
        var name = input.Node.Snapshot.ClusterDomain;
        var result = DnsProbe.Ask(netns, source, gateway, name, DnsProbe.Ns, Timeout, tcp);
        // As clients do: a busy machine may lose one.
        if (result.Message is null)
            result = DnsProbe.Ask(netns, source, gateway, name, DnsProbe.Ns, Timeout, tcp);
        var stage = Stage($"{network.Network.Name}: {gateway} over {(tcp ? "TCP" : "UDP")}", result);
        var finding = result.Message is null && !input.Remains(network) ? null
            : result.Message is null
            ? Diagnosed.Error("dns.silent", $"{gateway} of network {network.Network.Name}",
                $"this node's DNS resolver does not answer over {(tcp ? "TCP" : "UDP")}: {result.Problem}",
                    $"NS query for {name} from {source}",
                "if this report also lists a firewall.dns problem, fix that first; otherwise check the daemon's log")
            : result.Message.Rcode == "SERVFAIL" ? Diagnosed.Error("dns.servfail", $"{gateway} of network {network.Network.Name}",
                "this node's DNS resolver answers SERVFAIL for the cluster domain, because it has not received the cluster's state yet",
                $"NS query for {name}", "run 'overlaynet status' to check that the managers are reachable")
            : null;
        return (stage, finding);
    }

    private static (DoctorStage, Diagnosed?) Upstream(CheckupInput input, IPEndPoint server)
    {
        var upstream = server.Address;
        var own = input.Networks.SelectMany(network => new[] { network.Network.Gateway4, network.Network.Gateway6 }).OfType<IPAddress>()
            .Concat(input.Host.Addresses.Where(entry => input.Host.NameOf(entry.Interface) == "lo").Select(entry => entry.Address));
        var result = DnsProbe.Ask(input.Node.Host, null, upstream, ".", DnsProbe.Ns, Timeout, port: server.Port);
        if (result.Message is null)
            result = DnsProbe.Ask(input.Node.Host, null, upstream, ".", DnsProbe.Ns, Timeout, tcp: true, server.Port);
        // A stub on loopback that answers, such as systemd-resolved's, is as good as any other server.
        if (!(IPAddress.IsLoopback(upstream) && result.Message is not null) && Loop(upstream, own) is { } loop)
            return (new DoctorStage { Name = $"upstream {upstream}", Ok = false, Detail = "forwarding loop" }, loop);
        var remedy = result.Problem == DnsProbe.NoRoute
            ? $"check 'ip route get {upstream}', or remove this server from dns.upstreams"
            : "start the DNS server, allow UDP and TCP port 53 to it, or remove it from dns.upstreams or dns.domains";
        return (Stage($"upstream {upstream}", result), result.Message is not null ? null : Diagnosed.Warning(UpstreamCheck,
            upstream.ToString(), $"upstream DNS server {upstream} does not answer: {result.Problem}", null, remedy));
    }

    private static Diagnosed AsOutage(Finding finding) =>
        new(finding with { Severity = "error", Message = $"{finding.Message}; names outside the cluster cannot be resolved" });

    private static DoctorStage Stage(string name, DnsProbeResult result) =>
        new()
        {
            Name = name,
            Ok = result.Message is not null,
            Milliseconds = Math.Round(result.Took.TotalMilliseconds, 2),
            Detail = result.Message?.Rcode ?? result.Problem ?? "",
        };
}
