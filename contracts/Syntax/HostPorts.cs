using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;

namespace OverlayNet.Contracts;

/// <summary>Consecutive ports of a container that its own host publishes, as <c>podman run -p</c> asks for.</summary>
/// <param name="Address">The host's address. Null: all of them. The unspecified address: all of its IP family.</param>
/// <param name="Published">The first port on the host.</param>
/// <param name="Target">The first port in the container.</param>
public sealed record HostPorts(IPAddress? Address, PortProtocol Protocol, int Published, int Target, int Count = 1)
{
    /// <summary>The endpoint label that lists them, separated by commas. A long list continues in LABEL.1, LABEL.2 and so on.</summary>
    public const string Label = "overlaynet.ports";

    public const string Remedy = "write [ADDRESS:]PORT[-PORT]:TARGET[-TARGET][/PROTO] with the protocol tcp or udp, such as 8080:80";

    // An entry has at most 76 characters, and a label value 4096.
    private const int EntriesPerLabel = 50;

    public bool IsOnAllAddresses => Address is null || Address.Equals(IPAddress.Any) || Address.Equals(IPAddress.IPv6Any);

    /// <summary>Reads the separate fields that a runtime passes. Empty text stands for the default.</summary>
    /// <returns>Null: see the problem.</returns>
    public static HostPorts? Create(string? address, string? protocol, int published, int target, int count, out string problem)
    {
        var kind = string.IsNullOrEmpty(protocol) ? "tcp" : protocol.Trim().ToLowerInvariant();
        IPAddress? bound = null;
        // The runtime's parser also takes "80" and "1.2".
        problem = !string.IsNullOrEmpty(address) && !(IPAddress.TryParse(address, out bound)
                && (bound.AddressFamily == AddressFamily.InterNetworkV6 ? !address.Contains('%') : $"{bound}" == address))
                ? $"'{address}' is not an IP address"
            : kind is not ("tcp" or "udp") ? $"'{protocol}' is not a supported protocol (tcp or udp)"
            : count < 1 || Math.Min(published, target) < 1 || Math.Max(published, target) > ushort.MaxValue + 1 - count
                ? "ports must be between 1 and 65535"
            : "";
        return problem.Length > 0 ? null : new HostPorts(bound?.Unmapped(),
            kind == "tcp" ? PortProtocol.Tcp : PortProtocol.Udp, published, target, count);
    }

    /// <summary>Reads what <see cref="ToString"/> writes.</summary>
    /// <returns>Null: see the problem.</returns>
    public static HostPorts? Parse(string text, out string problem)
    {
        var (mapping, protocol) = text.Split('/', 2) is [var left, var right] ? (left, right) : (text, null);
        if (mapping.Split(':') is [.. var address, var host, var container] && PortSyntax.ParseRange(host) is { } published
            && PortSyntax.ParseRange(container) is { } target && published.Count == target.Count)
            return Create(string.Join(':', address).Trim('[', ']'), protocol, published.First, target.First, target.Count, out problem);
        problem = "expected a host port and a container port, or two ranges of the same length";
        return null;
    }

    /// <summary>The entries in an endpoint's labels, unparsed.</summary>
    public static IEnumerable<string> Entries(IReadOnlyDictionary<string, string>? labels)
    {
        for (var index = 0; labels?.GetValueOrDefault(LabelName(index)) is { } value; index++)
        {
            foreach (var entry in value.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries))
                yield return entry;
        }
    }

    /// <summary>The ports that an endpoint publishes. Managers store labels unchecked, so malformed entries are skipped.</summary>
    public static IEnumerable<HostPorts> Of(Endpoint endpoint) =>
        Entries(endpoint.Labels).Select(entry => Parse(entry, out _)).OfType<HostPorts>();

    /// <summary>Adds ports to an endpoint's labels. CNI passes a range port by port, so neighbours are merged.</summary>
    /// <returns><paramref name="labels"/>.</returns>
    public static Dictionary<string, string> AddTo(Dictionary<string, string> labels, IEnumerable<HostPorts> given)
    {
        var ports = given.ToList();
        var merged = new List<HostPorts>();
        // podman passes 0.0.0.0 as no address. Beside the same port on [::], that can only have meant IPv4.
        var six = ports.Where(port => IPAddress.IPv6Any.Equals(port.Address)).ToList();
        ports = ports.ConvertAll(port => port.Address is null && six.Exists(port.Overlaps) ? port with { Address = IPAddress.Any } : port);
        foreach (var next in ports.Distinct().GroupBy(port => (port.Address, port.Protocol))
            .SelectMany(group => group.OrderBy(port => port.Published)))
        {
            if (merged is [.., var last]
                && last with { Published = last.Published + last.Count, Target = last.Target + last.Count, Count = next.Count } == next)
                merged[^1] = last with { Count = last.Count + next.Count };
            else
                merged.Add(next);
        }
        List<string> entries = [.. Entries(labels), .. merged.Select(port => port.ToString())];
        foreach (var (index, chunk) in entries.Chunk(EntriesPerLabel).Index())
            labels[LabelName(index)] = string.Join(',', chunk);
        return labels;
    }

    public static string InternalWarning(Network network) =>
        $"network '{network.Name}' is internal and publishes no ports; -p takes effect only through another network of the container";

    /// <summary>Whether both claim the same port at one of the host's addresses.</summary>
    public bool Overlaps(HostPorts other) =>
        Protocol == other.Protocol && Published < other.Published + other.Count && other.Published < Published + Count
        && (Address is null || other.Address is null || Address.Equals(other.Address)
            || (Address.AddressFamily == other.Address.AddressFamily && (IsOnAllAddresses || other.IsOnAllAddresses)));

    /// <summary>In the syntax of <c>-p</c>.</summary>
    public override string ToString()
    {
        var address = Address is null ? "" : Address.AddressFamily == AddressFamily.InterNetworkV6 ? $"[{Address}]:" : $"{Address}:";
        return $"{address}{PortText.Range(Published, Count)}:{PortText.Range(Target, Count)}"
            + (Protocol == PortProtocol.Udp ? "/udp" : "");
    }

    /// <summary>For comparing it with a service's ports.</summary>
    public ServicePort AsServicePort() => new()
    {
        Protocol = Protocol,
        Port = Target,
        Target = Target,
        Published = Published,
        Further = Count - 1,
        On = Address is null ? null : PortText.ScopeOf(Address),
    };

    private static string LabelName(int index) => index == 0 ? Label : string.Create(CultureInfo.InvariantCulture, $"{Label}.{index}");
}
