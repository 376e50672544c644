using System.Net;
using System.Security.Cryptography.X509Certificates;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Hosting;

/// <summary>A node's name and address follow its configuration and its host.</summary>
internal sealed partial class Member
{
    private readonly OwnPlace _place;

    /// <summary>What managers are told with the next heartbeat.</summary>
    private NodePlace LookAtHost()
    {
        var membership = _identity.Current.Membership;
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        return Agent.Registry.Session!.Place =
            _place.Look(membership, HostFacts.Addresses(socket), index => new RouteLinks(socket).Get(index)?.Name, TowardsOthers);
    }

    private async Task FollowPlaceAsync()
    {
        var (here, membership) = (LookAtHost(), _identity.Current.Membership);
        if (!(Registry?.Current ?? Agent.Follower.Current).Nodes.TryGetValue(membership.NodeId, out var self))
            return;
        // A manager that has the registry to itself cannot reach it at an address that is gone; nor is there anybody to ask.
        var isAlone = Manager?.Store is { Switch: not null, Etcd: null, IsExternal: false };
        if (isAlone && here.Address is { } address && !address.Equals(self.Address))
            self = (await Registry!.Nodes.RegisterAsync(self with { Address = address }, self.Name, _loops.Stopping)).Value;
        self = self with { LocalAddress = self.Address.Equals(here.Address) ? here.LocalAddress : membership.LocalAddress };
        var isRegistered = self.Name == membership.NodeName && self.Address.Equals(membership.Address);
        if (isRegistered && self.HostAddress.Equals(membership.HostAddress))
            _place.Settle(membership);
        else if (isAlone || isRegistered || Agent.Registry.Session is { IsConfirmed: true })
            await MoveAsync(self);
    }

    /// <summary>Takes the name and the address that the registry has for this node by now.</summary>
    private async Task MoveAsync(Node self)
    {
        await Role.Gate.WaitAsync(_loops.Stopping);
        var before = _identity.Current.Membership;
        try
        {
            var certificate = _identity.Current.Certificate;
            using var key = certificate.GetECDsaPrivateKey()!;
            _identity.Replace(NodeIdentity.Replace(_options.State,
                before with { NodeName = self.Name, Address = self.Address, LocalAddress = self.LocalAddress },
                certificate.ExportCertificatePem(), key));
        }
        finally
        {
            Role.Gate.Release();
        }
        Local.Membership = _identity.Current.Membership;
        Log.Moved(_loggers.CreateLogger<Member>(), self.Name, self.Address, before.NodeName, before.Address);
        _events.Append("node", "move", self.Name,
            $"node name or address changed from {before.NodeName} at {before.Address} to {self.Name} at {self.Address}");
        if (self.Address.Equals(before.Address) && self.HostAddress.Equals(before.HostAddress))
            return;
        Agent.Reconciler.Repair();
        await StopListenerAsync();
        await StartListenerAsync();
    }

    /// <summary>Another machine answers at this node's address, in its name.</summary>
    private async Task<bool> IsElsewhereAsync()
    {
        var identity = _identity.Current;
        var address = new HostPort(identity.Membership.Address.ToString(), _options.ApiPort).ToUri();
        return !HasAddress() && await ClusterTls.MemberAtAsync(address, identity, _loops.Stopping) == identity.Membership.NodeId;
    }

    private bool HasAddress() => RouteAddresses.HostHas(_identity.Current.Membership.HostAddress);

    private IPAddress? TowardsOthers()
    {
        var id = _identity.Current.Membership.NodeId;
        return Agent.Follower.Current.Nodes.Values.Where(node => node.Id != id).OrderByDescending(node => node.Role)
            .Select(node => HostFacts.AddressTowards(node.Address)).FirstOrDefault(address => address is not null)
            ?? HostFacts.DefaultAddress();
    }
}
