using System.Text.Json.Serialization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Discovery;

/// <summary>The managers and some other nodes, as host:port (<c>identity/managers.json</c>). It outlives a lost snapshot.</summary>
internal sealed record AddressBook
{
    private const int MaxNodes = 32;

    public IReadOnlyList<string> Managers { get; set; } = [];
    public IReadOnlyList<string> Nodes { get; set; } = [];

    public static AddressBook Of(Snapshot registry) => new()
    {
        Managers = [.. registry.Managers.Select(node => HostPort.Of(node).ToString())],
        Nodes =
        [
            .. registry.Nodes.Values.Where(node => node.Role != NodeRole.Manager).OrderBy(node => node.Id, StringComparer.Ordinal)
                .Take(MaxNodes).Select(node => HostPort.Of(node).ToString()),
        ],
    };

    /// <summary>Leaves out what is not an address.</summary>
    public static IEnumerable<Uri> Uris(IEnumerable<string?>? addresses) =>
        (addresses ?? []).Select(address => HostPort.Parse(address ?? "")?.ToUri()).OfType<Uri>();

    /// <returns>Null: the file is missing or damaged. It is written again at the next contact with a manager.</returns>
    public static AddressBook? Load(string stateDirectory) =>
        FileIn(stateDirectory).Read() is { Managers.Count: > 0, Nodes: not null } book ? book : null;

    public void Save(string stateDirectory) => FileIn(stateDirectory).Write(this);

    public bool HasSameEntries(AddressBook other) => Managers.SequenceEqual(other.Managers) && Nodes.SequenceEqual(other.Nodes);

    private static StateFile<AddressBook> FileIn(string stateDirectory) => new(Path.Combine(stateDirectory, "identity", "managers.json"),
        AddressBookJson.Default.AddressBook, IfDamaged.Ignore, IfDiskRefuses.Throw);
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, WriteIndented = true)]
[JsonSerializable(typeof(AddressBook))]
internal sealed partial class AddressBookJson : JsonSerializerContext;
