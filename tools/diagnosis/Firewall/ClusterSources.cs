using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>The sources that <c>firewall show --from</c> opens the cluster's ports to. Pure.</summary>
internal static class ClusterSources
{
    public const string Syntax = "members, subnet, or a CIDR such as 10.0.0.0/24";

    /// <exception cref="CommandFailure">A value is invalid, or the rules would lock a node out.</exception>
    public static List<IPNetwork> Parse(IReadOnlyList<string> values, FirewallReport needs)
    {
        var members = needs.Members?.Select(IPAddress.Parse).ToList();
        var given = values.SelectMany(value => value switch
        {
            "members" => members is [_, ..] ? members.Select(NetworkPrefix.Only) : throw Unknown(value),
            "subnet" => [IPNetwork.Parse(needs.ClusterSubnet ?? throw Unknown(value))],
            _ => [Cidr(value)],
        }).Distinct().ToList();
        if (values.Count > 0 && members?.Find(member => !given.Exists(source => source.Contains(member))) is { } outside)
            throw new CommandFailure(ExitCodes.BadInput,
                $"--from '{string.Join("', '", values)}': this would lock out the node at {outside}",
                "add '--from members', or that node's subnet");
        // nft refuses a set whose ranges overlap.
        return given.FindAll(one => !given.Exists(wider => wider.PrefixLength < one.PrefixLength && wider.Contains(one.BaseAddress)));
    }

    private static IPNetwork Cidr(string value) => Prefixes.ParseAddress(value.Split('/')[0]) is { } address
        && IPNetwork.TryParse(value.Contains('/') ? value : $"{NetworkPrefix.Only(address)}", out var network)
        && network.BaseAddress.Equals(address)
            ? network
            : throw new CommandFailure(ExitCodes.BadInput, $"--from '{value}': this is no source", $"use {Syntax}");

    private static CommandFailure Unknown(string value) => new(ExitCodes.BadInput,
        $"--from '{value}': the daemon does not know this yet", "join the cluster first, or give the nodes' subnet as a CIDR");
}
