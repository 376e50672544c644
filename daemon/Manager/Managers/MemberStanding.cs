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

/// <summary>The answer of the other etcd members, which can be asked while the local one does not work.</summary>
/// <param name="Incarnation">Of the registry that they have.</param>
/// <param name="Revision">Of that registry.</param>
internal readonly record struct MemberStanding(Standing Standing, long Incarnation, long Revision)
{
    /// <param name="others">With the other members' client addresses.</param>
    public static async Task<MemberStanding> AskAsync(EtcdClientOptions others, EtcdPlace place, StoreRecord record,
        CancellationToken cancel)
    {
        if (others.Members.Count == 0)
            return default;
        await using var client = new EtcdClient(others with { Discover = false });
        return (await Task.WhenAll(others.Members.Select(other => AskAsync(client.Channel(other), place, record, cancel))))
            .MaxBy(answer => answer.Standing);
    }

    private static async Task<MemberStanding> AskAsync(IEtcdChannel other, EtcdPlace place, StoreRecord record, CancellationToken cancel)
    {
        try
        {
            // The read needs a majority. The cluster from before a restore may have one too, but does not count.
            var identity = await other.CallAsync(EtcdMethods.Range,
                new RangeRequest { Key = ByteString.CopyFromUtf8(EtcdStore.DefaultPrefix + EtcdStore.IdentityKey) },
                RangeResponse.Parser, EtcdClient.AttemptTimeout, cancel);
            if (identity.Kvs is not [var stored])
                return default;
            var incarnation = JsonSerializer.Deserialize(stored.Value.Span, EtcdJson.Default.StoreIdentity).Incarnation;
            if (incarnation < record.Incarnation)
                return default;
            var list = await other.CallAsync(
                EtcdMethods.MemberList, new MemberListRequest(), MemberListResponse.Parser, EtcdClient.AttemptTimeout, cancel);
            // One member alone may be a manager that was rolled back to before the others joined.
            var standing = list.Members.FirstOrDefault(member => member.PeerURLs.Contains(place.PeerUrl)) is not { } own
                ? list.Members.Count > 1 || record.Incarnation == 0 ? Standing.Removed : Standing.Outside
                : record.IsOfMember(own.ID) ? Standing.Member : Standing.Removed;
            return new(standing, incarnation, identity.Header.Revision);
        }
        catch (GrpcException)
        {
            return default;
        }
    }
}
