using OverlayNet.Daemon.DnsRedirect;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Apply;

/// <summary>Everything that answers names on this node, as the data plane drives it.</summary>
internal interface IDnsPart
{
    /// <summary>Answers again on what the daemon before this one left, and opens nothing.</summary>
    void Resume(DnsConfig config, IReadOnlyList<AnsweredNetwork> networks, IReadOnlyList<RedirectedContainer> containers);

    /// <param name="containers">Those that may have Docker's resolver.</param>
    /// <param name="whole">Look also at the host, and at the networks that are to be compared.</param>
    /// <returns>Null: nothing failed, and the listeners were not looked at.</returns>
    IReadOnlyList<DnsFailure>? Apply(DnsConfig config, IReadOnlyList<AnsweredNetwork> networks,
        IReadOnlyList<RedirectedContainer> containers, bool whole);

    /// <summary>Answers nowhere any more, and takes what it had out of the kernel.</summary>
    void Clear();
}

/// <param name="Subject">An address or a namespace.</param>
/// <param name="Action">What failed, to follow "failed to".</param>
internal sealed record DnsFailure(string Subject, string Action, string Message);

/// <summary>
/// The table of answers, the sockets and programs that give them, the node's own resolver addresses, and the redirects in
/// containers.
/// </summary>
internal sealed class DnsPart(DnsServer server, DnsListeners listeners, AnsweringDevices answering, HostResolverAddresses resolverAddresses,
    DnsRedirects redirects) : IDnsPart
{
    private const string Listen = "listen";
    private IReadOnlyList<DnsListenAddress> _listening = [];

    public void Resume(DnsConfig config, IReadOnlyList<AnsweredNetwork> networks, IReadOnlyList<RedirectedContainer> containers)
    {
        server.Apply(config);
        containers = redirects.Select(containers);
        // Before the listeners, whose waiting queries may have to be relayed.
        redirects.Resume(Namespaces(networks), containers);
        listeners.TakeOver(ListenAddresses(config, networks, containers));
        answering.TakeOver(networks);
    }

    public IReadOnlyList<DnsFailure>? Apply(DnsConfig config, IReadOnlyList<AnsweredNetwork> networks,
        IReadOnlyList<RedirectedContainer> containers, bool whole)
    {
        server.Apply(config);
        // Before the listeners, which let go of what nobody took over.
        answering.Apply(networks);
        var selected = redirects.Select(containers);
        var listen = ListenAddresses(config, networks, selected);
        // A listener opens before queries are redirected to it, and closes after the last redirect is gone.
        var failures = ApplyListeners([.. _listening.Where(old => old.Port == DnsPorts.Redirected).Except(listen), .. listen], networks,
            whole);
        var compared = networks.Where(network => network.Compared).Select(network => network.NetworkId).ToHashSet();
        foreach (var (netns, error) in redirects.Apply(Namespaces(networks), selected, compared))
            (failures ??= []).Add(new DnsFailure(netns, "redirect DNS queries", error));
        server.SetPendingClients(redirects.ApplyInspections(containers));
        if (_listening.Count > listen.Count)
            (failures ??= []).AddRange(ApplyListeners(listen, networks, whole: false) ?? []);
        return failures;
    }

    public void Clear()
    {
        redirects.Apply(Namespaces([]), [], new HashSet<string>());
        answering.Apply([]);
        listeners.Apply([]);
        resolverAddresses.Remove();
    }

    private List<DnsFailure>? ApplyListeners(List<DnsListenAddress> listen, IReadOnlyList<AnsweredNetwork> networks, bool whole)
    {
        if (!whole && _listening.SequenceEqual(listen))
            return null;
        var failures = new List<DnsFailure>();
        try
        {
            resolverAddresses.Ensure();
        }
        catch (KernelException e)
        {
            // Containers ask elsewhere.
            failures.Add(new DnsFailure("the host's resolver addresses", Listen, e.Message));
        }
        listeners.Doubt(networks.Where(network => network.Compared).Select(network => network.Netns));
        failures.AddRange(listeners.Apply(listen).Select(error => new DnsFailure(error.Key, Listen, error.Value)));
        _listening = failures.Count == 0 ? listen : [];
        return failures;
    }

    private static Dictionary<string, string> Namespaces(IReadOnlyList<AnsweredNetwork> networks) =>
        networks.ToDictionary(network => network.NetworkId, network => network.Netns);

    private static List<DnsListenAddress> ListenAddresses(DnsConfig config, IReadOnlyList<AnsweredNetwork> networks,
        IReadOnlyList<RedirectedContainer> containers) =>
    [
        .. networks.SelectMany(
            network => network.Addresses.Select(address => new DnsListenAddress(network.NetworkId, network.Netns, address))),
        .. HostResolverAddresses.Usable(config.FixedAddresses).Select(address => new DnsListenAddress(null, null, address)),
        .. networks.Join(containers.SelectMany(container => container.Links).DistinctBy(link => link.NetworkId),
            network => network.NetworkId, link => link.NetworkId,
            (network, link) => new DnsListenAddress(network.NetworkId, network.Netns, link.Gateway, DnsPorts.Redirected)),
    ];
}
