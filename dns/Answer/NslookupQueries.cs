using System.Net;
using System.Runtime.InteropServices;
using System.Text;
using OverlayNet.Dns.Table;

namespace OverlayNet.Dns.Answer;

/// <summary>
/// BusyBox's <c>nslookup web</c> never asks for <c>web</c>, only for <c>web.DOMAIN</c> with each search domain, and fails if any of them
/// does not exist. Other programs send the same queries and mean these names, so the sender's command line has to decide. Reading it is
/// slow, so a name that other programs ask for is checked only a few times a second.
/// </summary>
/// <param name="isRunning">See <see cref="DnsServerOptions.IsNslookupRunning"/>.</param>
internal sealed class NslookupQueries(Func<IPAddress, string, bool> isRunning, TimeProvider time)
{
    private const int MaxChecksPerName = 16, MaxChecks = 200;
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();

    // The checks of this period that found no nslookup, or have not ended.
    private readonly Dictionary<(ClientAddress, uint), int> _checks = [];
    private int _total;
    private long _since = time.GetTimestamp();

    /// <summary>Does not block. If it returns true, call <see cref="Check"/>.</summary>
    public bool ShouldCheck(in ClientAddress client, ReadOnlySpan<byte> name)
    {
        lock (_lock)
        {
            if (time.GetElapsedTime(_since) >= Period)
            {
                _checks.Clear();
                (_total, _since) = (0, time.GetTimestamp());
            }

            if (_total >= MaxChecks)
                return false;
            ref var checks = ref CollectionsMarshal.GetValueRefOrAddDefault(_checks, (client, NameHash.Compute(name)), out _);
            if (checks >= MaxChecksPerName)
                return false;
            checks++;
            _total++;
            return true;
        }
    }

    /// <param name="name">Lower-case wire name.</param>
    /// <returns>Whether the client is looking up the name's first label with nslookup.</returns>
    public bool Check(ClientAddress client, byte[] name)
    {
        if (!isRunning(client.ToIPAddress(), Encoding.ASCII.GetString(name, 1, name[0])))
            return false;
        lock (_lock)
        {
            _checks.Remove((client, NameHash.Compute(name)));
            _total = Math.Max(0, _total - 1);
        }

        return true;
    }
}
