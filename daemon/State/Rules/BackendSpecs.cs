using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>External backends as people write them: <c>HOST[:PORT][,weight=N]</c>. Pure.</summary>
internal static class BackendSpecs
{
    private const string Field = "backends",
        Remedy = "write HOST[:PORT][,weight=N], such as 192.0.2.31:5432, [2001:db8::31]:5432 or db.example.com:5432,weight=5";
    private const int MaxCount = ServiceOptions.MaxBackends, MaxNameLength = 253;

    /// <exception cref="RegistryException">One is malformed, or named twice.</exception>
    public static IReadOnlyList<ExternalBackend> Parse(IReadOnlyList<string>? specs)
    {
        Limits.Check("backends", specs?.Count ?? 0, Limits.Backends, "backends");
        var (backends, places) = (new List<ExternalBackend>(), new HashSet<string>());
        foreach (var spec in specs ?? [])
        {
            var backend = Parse(spec);
            if (!places.Add(backend.Place()))
                throw Refuse.Invalid("duplicate-backend", Field, spec, "the service already has this backend", "list each backend once");
            backends.Add(backend);
        }
        return backends.Count <= MaxCount ? backends : throw TooMany(specs![MaxCount]);
    }

    public static RegistryException TooMany(string backend) => Refuse.Invalid("too-many-backends", Field, backend,
        $"a service has at most {Names.Text(MaxCount)} external backends", "split the backends over several services");

    /// <exception cref="RegistryException">It is malformed.</exception>
    public static ExternalBackend Parse(string? spec)
    {
        var words = (spec ?? "").Split(',');
        var (host, port) = PortSyntax.SplitHost(words[0], out var problem) ?? throw Malformed(spec, problem);
        host = Prefixes.ParseAddress(host)?.ToString() ?? Name(spec, host);
        return BackendOptions.Read(new ExternalBackend { Host = host, Port = port }, words.Skip(1), wrong => Malformed(spec, wrong));
    }

    private static string Name(string? spec, string host)
    {
        var name = host.TrimEnd('.').ToLowerInvariant();
        var labels = name.Split('.');
        if (name.Length is 0 or > MaxNameLength
            || labels.Any(label => label.Length is 0 or > Names.MaxLabel || label[0] == '-' || label[^1] == '-'
                || label.AsSpan().ContainsAnyExcept("abcdefghijklmnopqrstuvwxyz0123456789-_")) || labels[^1].All(char.IsAsciiDigit))
            throw Malformed(spec, $"'{host}' is neither an address nor a DNS name");
        if (labels.Length == 1)
            throw Malformed(spec,
                $"'{host}' is a short host name, which may resolve differently on each node; use the fully qualified name");
        return name;
    }

    private static RegistryException Malformed(string? spec, string problem) =>
        Refuse.Invalid("invalid-backend", Field, spec ?? "", problem, Remedy);
}

/// <summary>Which addresses can be those of a backend outside the cluster. Pure.</summary>
internal static class ExternalAddresses
{
    // Nobody's (RFC 1112 section 4), and what nodes are to each other inside networks; the latter for IPv6, and the links between networks
    // and their host.
    private static readonly (IPNetwork Range, string What)[] Never =
    [
        (IPNetwork.Parse("0.0.0.0/8"), "the address is not a valid host address"),
        (IPNetwork.Parse("127.0.0.0/8"), "a loopback address cannot be a backend, because each node would reach only itself"),
        (IPNetwork.Parse("169.254.0.0/16"), "a link-local address cannot be a backend, because it is valid only on one link"),
        (IPNetwork.Parse("224.0.0.0/4"), "a multicast address cannot be a backend"),
        (IPNetwork.Parse("240.0.0.0/4"), "a reserved address (240.0.0.0/4) cannot be a backend"),
        (IPNetwork.Parse("::/127"), "a loopback address cannot be a backend, because each node would reach only itself"),
        (IPNetwork.Parse("fe80::/10"), "a link-local address cannot be a backend, because it is valid only on one link"),
        (IPNetwork.Parse("ff00::/8"), "a multicast address cannot be a backend"),
        (ObjectNames.IngressNodes6, "the address is reserved for OverlayNet's internal use"),
        (ObjectNames.Transit6, "the address is reserved for OverlayNet's internal use"),
    ];

    /// <returns>What speaks against it; null: nothing.</returns>
    public static string? Problem(Snapshot snapshot, IPAddress address)
    {
        if (address.IsIPv4MappedToIPv6)
            return "an IPv4-mapped IPv6 address cannot be a backend; use the plain IPv4 address";
        if (Never.FirstOrDefault(never => never.Range.Contains(address)).What is { } what)
            return what;
        if (snapshot.NetworkContaining(address) is { } inside)
            return $"the address is inside overlay network '{inside.Name}' of this cluster";
        return snapshot.VipsAt(address).FirstOrDefault() is { } vip
            ? $"the address is floating VIP '{vip.Name}' of this cluster"
            : null;
    }
}
