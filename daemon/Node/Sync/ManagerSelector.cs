using System.Text;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Sync;

/// <summary>
/// Which manager an agent works with: the first fit one in an order of its own (rendezvous hashing), so that agents spread evenly and
/// only those of a lost manager move. One that failed is left alone for a while, longer each time, and then tried again.
/// </summary>
/// <param name="managers">The managers there are; asked at every use.</param>
/// <param name="clientId">This node's id.</param>
/// <param name="preferred">Goes before all others: a manager's agent works with its own node. Null: none.</param>
public sealed class ManagerSelector(Func<IReadOnlyList<Uri>> managers, string clientId, Func<Uri?> preferred, TimeProvider time)
{
    private static readonly Backoff Quarantine = new(TimeSpan.FromSeconds(1), TimeSpan.FromSeconds(30));
    private readonly Dictionary<Uri, (long Until, TimeSpan Length)> _quarantined = [];
    private readonly HashSet<Uri> _outdated = [];
    private readonly Lock _gate = new();

    public string ClientId => clientId;

    /// <summary>The managers in the order in which this agent tries them now: fit ones by preference, then those that rest, the longest
    /// rested first.</summary>
    public IReadOnlyList<Uri> Order()
    {
        var own = preferred();
        var now = time.GetTimestamp();
        lock (_gate)
        {
            return [.. managers()
                .OrderBy(m => _quarantined.TryGetValue(m, out var rest) && rest.Until > now ? rest.Until : 0)
                .ThenByDescending(m => m.Equals(own))
                .ThenByDescending(m => Weight(clientId, m))];
        }
    }

    /// <summary>
    /// Like <see cref="Order"/>, but a manager that was outdated comes first once. Only a watch shows a manager what it has lost, and one
    /// without a majority would otherwise take every watch.
    /// </summary>
    public IReadOnlyList<Uri> OrderForWatch()
    {
        var order = Order();
        lock (_gate)
        {
            var outdated = order.Where(_outdated.Remove).ToList();
            return [.. outdated.Union(order)];
        }
    }

    /// <param name="isOutdated">It refused a request, and its generation is older than this node's.</param>
    public void Failed(Uri manager, bool isOutdated = false)
    {
        lock (_gate)
        {
            if (isOutdated)
                _outdated.Add(manager);
            var rest = Quarantine.After(_quarantined.GetValueOrDefault(manager).Length);
            // Jitter: agents must not all come back in the same moment.
            _quarantined[manager] =
                (time.GetTimestamp() + (long)(rest.TotalSeconds * (0.75 + (Random.Shared.NextDouble() / 2)) * time.TimestampFrequency),
                    rest);
        }
    }

    public void Succeeded(Uri manager)
    {
        lock (_gate)
            _quarantined.Remove(manager);
    }

    private static ulong Weight(string client, Uri manager)
    {
        // FNV-1a with a final mix: the same on every run, unlike string.GetHashCode.
        var hash = 14695981039346656037UL;
        foreach (var b in Encoding.UTF8.GetBytes($"{client} {manager.Authority}"))
            hash = unchecked((hash ^ b) * 1099511628211UL);
        hash ^= hash >> 33;
        hash = unchecked(hash * 0xff51afd7ed558ccdUL);
        return hash ^ (hash >> 33);
    }
}
