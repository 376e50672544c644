using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Flows;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>
/// A name that resolves to its service VIP for one client, and to something else for another client of the same network. Other answers
/// may differ: <c>dnsrr</c> services and <c>tasks.</c> names rotate, and each network has its own names.
/// </summary>
internal sealed class DnsViewRule(RuleContext context) : FindingRule(context)
{
    private const long MaxApartNs = 60_000_000_000;
    private readonly RecentTable<(string Name, string Type), Answers> _names = new();

    public override void See(in CapturedPacket captured)
    {
        if (Context.Cluster is not { } cluster || captured.Inner is not
            { Ip: { } ip, Dns: { Response: true, Authoritative: true, Truncated: false, Type: "A" or "AAAA", AnswerCount: <= 1 } dns })
            return;
        var (view, key) = (cluster.At(captured.TimeNs), (Name: dns.Name.ToLowerInvariant(), dns.Type));
        if (!_names.TryGet(key, out var answers))
        {
            if (!view.ServiceNames.Contains(key.Name.Split('.')[0]))
                return;
            _names.Set(key, answers = new Answers());
        }
        var address = dns.Answers is [var record] && IPAddress.TryParse(record.Split(' ')[^1], out var parsed) ? parsed : null;
        var answer = new Answer(dns.AnswerCount == 0 ? dns.Rcode : dns.Answers[0], ip.Destination, captured);
        if (address is not null && view.ServicesAt[address].FirstOrDefault(service => IsNamed(service, key.Name)) is { } service)
            answers.Right = (answer, service);
        else if (address is null || !view.EndpointsAt[address].Any())
            answers.Other = answer;
        if (answers is { Right: var (right, owner), Other: { } other } && IsConflict(cluster, right, owner, other))
        {
            answers.Other = null;
            Log.Error("dns.views-differ", $"{key.Name} {key.Type}",
                $"DNS answers for this name differ: {right.Text} at {FindingLog.NameOf(right.Seen.Interface)}, " +
                    $"{other.Text} at {FindingLog.NameOf(other.Seen.Interface)}",
                "run 'overlaynet status' on both nodes and compare the revisions; one node probably has outdated cluster state",
                    other.Seen);
        }
    }

    private static bool IsNamed(Service service, string name) => service.Aliases.Append(service.Name).Any(one =>
        name.StartsWith(one, StringComparison.OrdinalIgnoreCase) && (name.Length == one.Length || name[one.Length] == '.'));

    private static bool IsConflict(ClusterHistory cluster, Answer right, Service service, Answer other)
    {
        var (rightNs, otherNs) = (right.Seen.TimeNs, other.Seen.TimeNs);
        if (right.Client.Equals(other.Client) || Math.Abs(rightNs - otherNs) > MaxApartNs
            || otherNs - service.CreatedAtUnixMs * 1_000_000 < ClusterHistory.GraceNs)
            return false;
        // A dual-stack service has no record of a family while its backends listen only on the other.
        if (other.Text == "NOERROR" && service is { Vip4: not null, Vip6: not null })
            return false;
        // The service must have been the same all around the other answer. Outside the history, an earlier answer may predate a change.
        return (cluster.Knows(otherNs) || otherNs > rightNs) && cluster.Around(otherNs).All(view =>
            view.Network(service.NetworkId) is { } network && ClusterView.Contains(network, other.Client)
            && ClusterView.AddressesOf(service).All(vip => view.ServicesAt[vip].Any(one => one.Id == service.Id
                && one.Name == service.Name && one.Aliases.SequenceEqual(service.Aliases))));
    }

    private sealed record Answer(string Text, IPAddress Client, CapturedPacket Seen);

    private sealed class Answers
    {
        public (Answer Answer, Service Service)? Right { get; set; }

        /// <summary>Neither a service VIP of that name nor a container's address.</summary>
        public Answer? Other { get; set; }
    }
}
