using OverlayNet.Daemon.Machine;
using OverlayNet.Dns;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Apply;

/// <summary>Everything that answers names on this node, as the data plane drives it.</summary>
internal interface IDnsPart
{
    /// <summary>Answers again on what the daemon before this one left, and opens nothing.</summary>
    void Resume(DnsConfig config, IReadOnlyList<AnsweredNetwork> networks);

    /// <param name="whole">Look also at the host, and at the networks that are to be compared.</param>
    /// <returns>Errors by address; null: it listens where it did, and was not looked at.</returns>
    IReadOnlyDictionary<string, string>? Apply(DnsConfig config, IReadOnlyList<AnsweredNetwork> networks, bool whole);

    /// <summary>Answers nowhere any more, and takes what it had out of the kernel.</summary>
    void Clear();
}

/// <summary>The table of answers, the sockets and programs that give them, and the node's own resolver addresses.</summary>
internal sealed class DnsPart(DnsServer server, DnsListeners listeners, AnsweringDevices answering, HostResolverAddresses resolverAddresses)
    : IDnsPart
{
    private IReadOnlyList<DnsListenAddress> _listening = [];

    public void Resume(DnsConfig config, IReadOnlyList<AnsweredNetwork> networks)
    {
        server.Apply(config);
        listeners.TakeOver(ListenAddresses(config, networks));
        answering.TakeOver(networks);
    }

    public IReadOnlyDictionary<string, string>? Apply(DnsConfig config, IReadOnlyList<AnsweredNetwork> networks, bool whole)
    {
        server.Apply(config);
        // Before the listeners, which let go of what nobody took over.
        answering.Apply(networks);
        var listen = ListenAddresses(config, networks);
        if (!whole && _listening.SequenceEqual(listen))
            return null;
        var failures = new Dictionary<string, string>();
        try
        {
            resolverAddresses.Ensure();
        }
        catch (KernelException e)
        {
            // Containers ask elsewhere.
            failures["the host's resolver addresses"] = e.Message;
        }
        listeners.Doubt(networks.Where(network => network.Compared).Select(network => network.Netns));
        foreach (var (address, error) in listeners.Apply(listen))
            failures[address] = error;
        _listening = failures.Count == 0 ? listen : [];
        return failures;
    }

    public void Clear()
    {
        answering.Apply([]);
        listeners.Apply([]);
        resolverAddresses.Remove();
    }

    private static List<DnsListenAddress> ListenAddresses(DnsConfig config, IReadOnlyList<AnsweredNetwork> networks) =>
    [
        .. networks.SelectMany(
            network => network.Addresses.Select(address => new DnsListenAddress(network.NetworkId, network.Netns, address))),
        .. config.FixedAddresses.Select(address => new DnsListenAddress(null, null, address)),
    ];
}
