using System.Globalization;
using System.Security.Cryptography;
using System.Text.Json.Serialization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>Which store this manager's registry is in (<c>store.json</c>). Without the file: SQLite. Its replacement is the moment at which
/// a conversion, a recovery or a restore counts.</summary>
public sealed record StoreRecord
{
    /// <summary>The etcd cluster's token: a new one for every cluster that is made, so that members of an old one are strangers.</summary>
    public required string Token { get; init; }

    /// <summary>The member's data directory, a name inside the state directory.</summary>
    public required string DataDirectory { get; init; }

    /// <summary>As etcd's --initial-cluster takes it; looked at only while the data directory is empty.</summary>
    public required string InitialCluster { get; init; }

    /// <summary>new or existing.</summary>
    public required string InitialState { get; init; }
    public long Incarnation { get; init; }

    public const string FileName = "store.json";

    /// <summary>The record of a new etcd cluster with one member.</summary>
    public static StoreRecord NewCluster(EtcdPlace member, long incarnation)
    {
        var token = new Guid(RandomNumberGenerator.GetBytes(16)).ToString();
        return new StoreRecord
        {
            Token = token,
            DataDirectory = $"etcd-{token[..8]}",
            InitialCluster = $"{member.Name}={member.PeerUrl}",
            InitialState = "new",
            Incarnation = incarnation,
        };
    }

    /// <summary>The record of a member that another manager has just added to its cluster.</summary>
    public static StoreRecord NewMember(StoreJoinResponse place) => new()
    {
        Token = place.Token,
        DataDirectory = string.Create(CultureInfo.InvariantCulture, $"etcd-{place.MemberId:x}"),
        InitialCluster = place.InitialCluster,
        InitialState = "existing",
    };

    /// <returns>Null: the registry is in SQLite.</returns>
    /// <exception cref="InvalidDataException">The file cannot be read.</exception>
    public static StoreRecord? Load(string stateDirectory)
    {
        try
        {
            return FileIn(stateDirectory).Read();
        }
        catch (InvalidDataException e)
        {
            throw new InvalidDataException($"{e.Message}; without other managers, only 'overlaynet restore FILE' repairs this", e);
        }
    }

    /// <summary>The record of a cluster's first member does not name it, and fits any.</summary>
    public bool IsOfMember(ulong id) => InitialState != "existing" || DataDirectory == $"etcd-{id:x}";

    public void Save(string stateDirectory) => FileIn(stateDirectory).Write(this);

    public static void Delete(string stateDirectory) => FileOps.Delete(Path.Combine(stateDirectory, FileName));

    private static StateFile<StoreRecord> FileIn(string stateDirectory) =>
        new(Path.Combine(stateDirectory, FileName), StoreRecordJson.Default.StoreRecord, IfDamaged.Throw, IfDiskRefuses.Throw);
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, WriteIndented = true)]
[JsonSerializable(typeof(StoreRecord))]
internal sealed partial class StoreRecordJson : JsonSerializerContext;
