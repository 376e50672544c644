using System.Security.Cryptography;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// The name and aliases of a container's endpoint, for every runtime. Containers with the same name share it as an alias, and the later
/// ones are named with a suffix. A service's names are reserved for its backends. Pure.
/// </summary>
/// <param name="network">Null: this node's snapshot does not have it yet.</param>
/// <param name="services">Ids of the services that the container is a backend of.</param>
internal sealed class ContainerNames(Snapshot snapshot, Network? network, string nodeId, IReadOnlyList<string> services)
{
    public const int ShortIdLength = 12;

    /// <summary>The same for each call about an attachment, so that a removal finds the endpoint without its namespace.</summary>
    public static string EndpointId(string nodeId, string network, string containerId, string ifName) =>
        Hash(string.Join('\0', nodeId, network, containerId, ifName), 16);

    /// <summary>The container's name or else its id, shortened as runtimes print it; a generated name if that gives no label.</summary>
    public static string Of(string? name, string id)
    {
        name ??= id.Length == 64 && id.All(char.IsAsciiHexDigit) ? id[..ShortIdLength] : id;
        return Label(name) is null ? $"container-{Hash(id, 6)}" : name;
    }

    /// <returns>Null: the name gives no label that an endpoint or network may have.</returns>
    public static string? Label(string name) => DnsLabel.From(name) is not ("" or "tasks") and var label ? label : null;

    /// <summary>A name as a label, and as runtimes' own DNS servers spell it (<c>my_db</c>, <c>db.example.com</c>).</summary>
    public static IEnumerable<string> Spellings(string name)
    {
        var exact = name.ToLowerInvariant();
        var isHostName = exact.Length <= Names.MaxHostName
            && exact.Split('.').All(part => part is not ("" or "tasks") && DnsLabel.From(part, keepUnderscores: true) == part);
        return new[] { Label(name), isHostName ? exact : null }.OfType<string>().Distinct();
    }

    /// <summary>LABEL-SUFFIX, with the label shortened to fit.</summary>
    public static string WithSuffix(string label, string suffix) =>
        DnsLabel.From($"{label[..Math.Clamp(Names.MaxLabel - suffix.Length - 1, 1, label.Length)]}-{suffix}");

    /// <summary>LABEL-ID, which no other endpoint has.</summary>
    public static string Unique(string label, string endpointId) => WithSuffix(DnsLabel.From(label, maxLength: 56), endpointId[..6]);

    /// <summary>The ids of a comma-separated list of services, and the first of them that does not exist.</summary>
    public static (List<string> Ids, string? Missing) Services(Snapshot snapshot, Network? network, string? references)
    {
        var found = (references ?? "").Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
            .Select(reference => (reference, snapshot.Find(Kinds.Service, reference, network?.Id).Value?.Id)).ToList();
        return ([.. found.Select(one => one.Id).OfType<string>().Distinct()], found.Find(one => one.Id is null).reference);
    }

    /// <summary>The endpoint's name, best first: NAME, then NAME-NODE. Other containers may have them.</summary>
    public IEnumerable<string> Candidates(string name, string? current = null) => Label(name) is { } label
        ? new[] { label, WithSuffix(label, snapshot.Nodes.GetValueOrDefault(nodeId)?.Name ?? nodeId) }
            .Where(candidate => candidate == current || Owner(candidate) is null)
        : [];

    /// <summary>The name for an existing endpoint: the first candidate that no other container has, or else its current name.</summary>
    public string Rename(Endpoint endpoint, string name) =>
        Candidates(name, endpoint.Name).FirstOrDefault(candidate => snapshot.EndpointsNamed(candidate, network!)
            .All(other => other.Id == endpoint.Id || other.Kind != EndpointKind.Container)) ?? endpoint.Name;

    /// <param name="name">The endpoint's name.</param>
    /// <param name="current">Aliases that the endpoint has already; it keeps them if a service takes the name later.</param>
    /// <returns>The wanted aliases that the endpoint may have, and why a name is reserved (null: none is).</returns>
    public (List<string> Aliases, string? Problem) Aliases(string name, IEnumerable<string> wanted, IReadOnlyList<string> current)
    {
        var aliases = wanted.Where(alias => alias != name).Distinct().ToList();
        var problem = aliases.Append(name).FirstOrDefault(alias => Owner(alias) is not null) is { } taken
            ? $"'{taken}' on network '{network!.Name}' is the name of service '{Owner(taken)!.Name}', and the container is not one of " +
                "its backends: add the container to the service, or rename the container"
            : null;
        return (aliases.FindAll(alias => Owner(alias) is null || current.Contains(alias)), problem);
    }

    public bool IsOfAnotherService(string name) => Owner(name) is not null;

    private Service? Owner(string name) =>
        network is not null && ServedNames.OwnerOf(snapshot, network, name) is { } owner && !services.Contains(owner.Id) ? owner : null;

    private static string Hash(string text, int digits) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)))[..digits];
}
