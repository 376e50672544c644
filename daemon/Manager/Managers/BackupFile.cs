using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Serialization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>The first line of a backup.</summary>
/// <param name="Confirmed">A majority confirmed that this is the newest; false: it is what one manager had.</param>
public sealed record BackupHeader(string Format, string ClusterId, long Incarnation, long Revision, DateTimeOffset TakenAt, string Node,
    bool Confirmed)
{
    /// <summary>The CAs in it (<see cref="TrustBundle.Hash"/>); null: from an earlier release.</summary>
    public string? Trust { get; init; }

    /// <summary>Null: from an earlier release.</summary>
    public HistorySummary? History { get; init; }
}

internal sealed record BackupEntry(string Key, byte[] Value);

/// <summary>The last line: what was above it.</summary>
internal sealed record BackupTrailer(int Keys, string Sha256);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(BackupHeader))]
[JsonSerializable(typeof(BackupEntry))]
[JsonSerializable(typeof(BackupTrailer))]
internal sealed partial class BackupJson : JsonSerializerContext;

/// <summary>A registry at one revision in a file that does not depend on the store it came from: JSON lines, header, keys, trailer with a
/// digest.</summary>
/// <remarks>It holds the CA's key, as the registry does: mode 0600.</remarks>
public sealed record BackupFile(BackupHeader Header, IReadOnlyList<Put> Content)
{
    internal const string FormatFamily = "overlaynet-registry-", FormatName = "overlaynet-registry-1";

    /// <summary>Writes a file as a whole: there is either all of it or none.</summary>
    public void Save(string path) => WholeFile.Replace(path, Write);

    internal void Write(Stream file)
    {
        using var digest = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        void Line(byte[] json, bool counted = true)
        {
            byte[] line = [.. json, (byte)'\n'];
            if (counted)
                digest.AppendData(line);
            file.Write(line);
        }
        Line(JsonSerializer.SerializeToUtf8Bytes(Header, BackupJson.Default.BackupHeader));
        foreach (var item in Content)
            Line(JsonSerializer.SerializeToUtf8Bytes(new BackupEntry(item.Key, item.Value.ToArray()), BackupJson.Default.BackupEntry));
        Line(JsonSerializer.SerializeToUtf8Bytes(new BackupTrailer(Content.Count, Convert.ToHexStringLower(digest.GetHashAndReset())),
            BackupJson.Default.BackupTrailer), counted: false);
    }

    /// <exception cref="InvalidDataException">Not a backup, cut off, or changed since it was written.</exception>
    public static BackupFile Load(string path) => Read(path, reader => reader.Read());

    public static bool IsIntact(string path) => TryRead(path, reader => reader.Verify()) is not null;

    /// <summary>Reads the first line alone; null if that fails.</summary>
    public static BackupHeader? HeaderOf(string path) => TryRead(path, reader => reader.ReadHeader());

    private static BackupHeader? TryRead(string path, Func<BackupReader, BackupHeader> read)
    {
        try
        {
            return Read(path, read);
        }
        catch (InvalidDataException)
        {
            return null;
        }
    }

    private static T Read<T>(string path, Func<BackupReader, T> read)
    {
        try
        {
            if (Path.Exists(path) && !FileOps.IsRegular(path) && !FileOps.IsPipe(path))
                throw new InvalidDataException($"{path} cannot be read as a backup: " +
                    (Directory.Exists(path) ? "the path is a directory" : "the path does not lead to a regular file"));
            using var file = FileOps.IsPipe(path) ? BackupPipe.Read(path) : File.OpenRead(path);
            return read(new BackupReader(file, path));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or ArgumentException)
        {
            throw new InvalidDataException($"{path} cannot be read as a backup: {e.Reason()}", e);
        }
    }

    /// <summary>The report of a restore that has only read this file so far.</summary>
    internal StepsReport Preview(string path, IReadOnlyList<string> changes) => new()
    {
        Steps =
        [
            $"read backup {path}, taken {Header.TakenAt:u} on {Header.Node}: {Content.Count} records, " +
                $"cluster state revision {Header.Revision}",
        ],
        Changes = changes,
        Incarnation = Header.Incarnation,
        Revision = Header.Revision,
    };

    /// <summary>Has no timelines if the backup is from an earlier release.</summary>
    internal HistorySummary History => Header.History ?? new(Header.Incarnation, Header.Revision, new Dictionary<string, long>());

    internal AuthorityRecord Authority => AuthorityRecord.Parse(Content.First(put => put.Key == Keys.CertificateAuthority).Value);

    internal TokensRecord Tokens =>
        JsonSerializer.Deserialize(Content.First(put => put.Key == Keys.Tokens).Value.Span, SecretsJson.Default.TokensRecord)!;

    public static BackupFile Of(StoreIdentity identity, RangePage all, string node, bool confirmed, DateTimeOffset now) => new(
        new BackupHeader(FormatName, identity.ClusterId, identity.Incarnation, all.Revision, now, node, confirmed)
        {
            Trust = all.Items.FirstOrDefault(item => item.Key == Keys.CertificateAuthority) is { } stored
                ? TrustBundle.Hash(TrustBundle.Parse(AuthorityRecord.Parse(stored.Value).TrustPem))
                : null,
            History = HistorySummary.Of(identity, all),
        },
        [.. all.Items.Select(i => new Put(i.Key, i.Value))]);

    /// <inheritdoc cref="Try" path="/exception"/>
    internal RegistryCopy Describe() => DivergenceRegistry.Describe(Try(), Content) with
    {
        Position = Header.History?.End ?? new(Header.Incarnation, Header.Revision),
    };

    /// <summary>The lineage of an incarnation that is made from this content, or replaces it.</summary>
    /// <param name="state">From <see cref="ToState"/>.</param>
    internal Lineage LineageOf(long incarnation, RegistryState state) =>
        state.Lineage.Then(incarnation, History, DivergenceRegistry.Describe(state.Snapshot, Content));

    /// <summary>Puts the content together as a store would, in memory alone: a trial leaves no copy of the CA's key on the disk.</summary>
    /// <returns>The registry that a restore would give.</returns>
    /// <exception cref="InvalidDataException">It would give none.</exception>
    internal Snapshot Try() => ToState().Snapshot;

    /// <inheritdoc cref="Try"/>
    internal RegistryState ToState()
    {
        try
        {
            KeyRange.Check(new Transaction { Puts = Content });
            var state = new RegistryState();
            state.Load(
                new StoreIdentity(Header.ClusterId, Header.Incarnation),
                new RangePage([.. Content.Select(put => new StoredValue(put.Key, put.Value, 1, 1))], Header.Revision, More: false));
            return state;
        }
        catch (Exception e) when (e is ArgumentException or JsonException or FormatException)
        {
            throw new InvalidDataException($"the backup cannot be restored: {e.Reason()}", e);
        }
    }
}
