using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Consul;

/// <summary>Resolves the host names that instances have as their address, so that DNS answers need no lookup.</summary>
/// <param name="nodeAddress">Replaces the loopback address that many hosts files give to the host's own name.</param>
internal sealed class HostNameResolver(RegistrationStore store, Func<IPAddress> nodeAddress, TimeProvider time)
{
    private const int MaxAddresses = 16;
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(30);

    private readonly Dictionary<string, (long At, IReadOnlyList<IPAddress>? Addresses)> _known = [];

    public Loop Loop => new("consul host names", Period, RefreshAsync) { WakeOn = () => [store.Changed] };

    private async Task RefreshAsync(CancellationToken stop)
    {
        foreach (var old in _known.Where(one => time.GetElapsedTime(one.Value.At) >= Period).ToList())
            _known.Remove(old.Key);
        var names = store.All.Values.Select(one => one.Service.Address)
            .Where(name => ServiceRequest.IsHostName(name) && ConsulDns.LabelsOf(name) is null).Except(_known.Keys).ToList();
        foreach (var (name, addresses) in names.Zip(await Task.WhenAll(names.Select(name => ResolveAsync(name, stop)))))
            _known[name] = (time.GetTimestamp(), addresses);
        if (_known.Count > 0)
            store.Change(all => all.SetItems(all.Select(one => KeyValuePair.Create(one.Key, WithAddresses(one.Value)))));
    }

    private LocalRegistration WithAddresses(LocalRegistration one) =>
        _known.GetValueOrDefault(one.Service.Address).Addresses is { } found && !found.SequenceEqual(one.Service.Resolved)
            ? one with { Service = one.Service with { Resolved = found } }
            : one;

    /// <returns>Null: the lookup failed, and the last addresses stay.</returns>
    private async Task<IReadOnlyList<IPAddress>?> ResolveAsync(string name, CancellationToken stop)
    {
        try
        {
            // For the host's own name, .NET would add the addresses of all interfaces.
            var found = name.Equals(System.Net.Dns.GetHostName(), StringComparison.OrdinalIgnoreCase) ? [nodeAddress()]
                : await System.Net.Dns.GetHostAddressesAsync(name, stop).WaitAsync(stop);
            return [.. found.Where(address => !address.IsIPv6LinkLocal)
                .Select(address => IPAddress.IsLoopback(address) && name != "localhost" ? nodeAddress() : address)
                .Distinct().OrderBy(address => address.ToString(), StringComparer.Ordinal).Take(MaxAddresses)];
        }
        catch (Exception e) when (e is SocketException or ArgumentException)
        {
            return null;
        }
    }
}
