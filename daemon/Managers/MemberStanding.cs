using System.Text.Json;
using Google.Protobuf;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;

namespace OverlayNet.Daemon.Managers;

/// <summary>What a majority of the other etcd members says about this manager's member.</summary>
internal enum Standing
{
    /// <summary>No other member with a majority answers.</summary>
    Unknown,

    /// <summary>A cluster of one member works without it.</summary>
    Outside,
    Removed,
    Member,
}

/// <summary>Asks the other etcd members, which works while the local one does not.</summary>
internal static class MemberStanding
{
    /// <param name="others">With the other members' client addresses.</param>
    public static async Task<Standing> AskAsync(EtcdClientOptions others, EtcdPlace place, StoreRecord record, CancellationToken cancel)
    {
        if (others.Members.Count == 0)
            return Standing.Unknown;
        await using var client = new EtcdClient(others with { Discover = false });
        return (await Task.WhenAll(others.Members.Select(other => AskAsync(client.Channel(other), place, record, cancel)))).Max();
    }

    private static async Task<Standing> AskAsync(EtcdChannel other, EtcdPlace place, StoreRecord record, CancellationToken cancel)
    {
        try
        {
            // The read needs a majority. The cluster from before a restore may have one too, but does not count.
            var identity = await other.CallAsync(EtcdMethods.Range,
                new RangeRequest { Key = ByteString.CopyFromUtf8(EtcdStore.DefaultPrefix + EtcdStore.IdentityKey) },
                RangeResponse.Parser, EtcdClient.AttemptTimeout, cancel);
            if (identity.Kvs is not [var stored]
                || JsonSerializer.Deserialize(stored.Value.Span, EtcdJson.Default.StoreIdentity).Incarnation < record.Incarnation)
                return Standing.Unknown;
            var list = await other.CallAsync(
                EtcdMethods.MemberList, new MemberListRequest(), MemberListResponse.Parser, EtcdClient.AttemptTimeout, cancel);
            // One member alone may be a manager that was rolled back to before the others joined.
            return list.Members.FirstOrDefault(member => member.PeerURLs.Contains(place.PeerUrl)) is not { } own
                ? list.Members.Count > 1 || record.Incarnation == 0 ? Standing.Removed : Standing.Outside
                : record.InitialState == "existing" && record.DataDirectory != $"etcd-{own.ID:x}" ? Standing.Removed : Standing.Member;
        }
        catch (GrpcException)
        {
            return Standing.Unknown;
        }
    }
}
