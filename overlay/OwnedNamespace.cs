using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>Whether a namespace that has one of our names is ours.</summary>
internal static class OwnedNamespace
{
    // Links the kernel itself puts into every new namespace when the module is loaded.
    private static readonly HashSet<string> FallbackKinds = ["ifb", "dummy", "sit", "ipip", "ip6tnl", "gre", "gretap", "erspan", "ip6gre",
        "vti", "vti6"];

    internal static bool IsKernelsOwn(Link link) => link.Kind is null || FallbackKinds.Contains(link.Kind);

    /// <summary>Refuses a namespace that somebody else marked or filled; marks a fresh one.</summary>
    internal static bool Claim(Reconciliation report, NetlinkSocket socket, string name, OwnershipMark mark)
    {
        var links = new RouteLinks(socket);
        if (links.Get("lo") is not { } loopback)
            return false;
        if (loopback.Alias == mark.ToString())
        {
            report.Send(mark.Network, socket, [.. LinkDifference.Requests(loopback, new LinkChange { Up = true })]);
            return true;
        }
        // Ours may have died between making the namespace and marking it; then nothing is in it yet.
        if (loopback.Alias is null && links.Dump().All(IsKernelsOwn))
            return report.Send(mark.Network, socket,
                [.. LinkDifference.Requests(loopback, new LinkChange { Alias = mark.ToString(), Up = true })]);
        report.Fail(mark.Network, $"use network namespace {name}",
            loopback.Alias is null
                ? "the namespace has interfaces and was not created by OverlayNet: remove it (ip netns del) or rename the network"
                : $"the namespace belongs to another cluster or node: its owner mark is '{loopback.Alias}', not '{mark}'");
        return false;
    }
}
