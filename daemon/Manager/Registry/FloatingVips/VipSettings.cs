using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Vip.Fence;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.Registry;

/// <summary>Applies a <see cref="VipSpec"/> to a floating VIP: parses the options that need it, and checks them together. Pure.</summary>
internal static class VipSettings
{
    private const int MaxLinkLocalPrefix = 64;

    /// <param name="serviceIdOf">Finds the service that a port names.</param>
    /// <exception cref="RegistryException">Names the field, its value and the remedy.</exception>
    public static FloatingVip Apply(FloatingVip before, VipSpec spec, bool isNew, Func<string, string> serviceIdOf)
    {
        var vip = VipOptions.Set.Store(before, spec, isNew);
        var addresses = (spec.Addresses ?? before.Addresses).Select(text => Address("addresses", text)).ToList();
        var excluded = (spec.Excluded ?? before.Excluded).Select(text => Address("excluded", text)).ToList();
        if (addresses.Count == 0)
            throw Refuse.Invalid("missing-field", "addresses", null, "a floating VIP requires at least one address",
                "give an address, such as --address 192.0.2.100/24");
        if (addresses.GroupBy(a => a.Address).FirstOrDefault(g => g.Count() > 1) is { } twice)
            throw Refuse.Invalid("duplicate-address", "addresses", twice.Key.ToString(), "the address is listed twice",
                "list each address once");
        if (excluded.Concat(addresses).GroupBy(a => a.Address).FirstOrDefault(g => g.Count() > 1) is { } both)
            throw Refuse.Invalid("duplicate-address", "excluded", both.Key.ToString(), "the address is listed twice",
                "list the address once, with --address or with --excluded-address");
        if (vip.Vrid is < 1 or > 255)
            throw Refuse.Invalid("invalid-vrid", "vrid", Names.Text(vip.Vrid),
                vip.Vrid == 0 ? "0 is reserved (RFC 9568 section 5.2.3)" : "the value is out of range",
                "choose a VRID from 1 to 255 that no other VRRP router on the network segment uses");
        if (vip.Mode == FloatingVipMode.Vrrp && vip.StoreLoss != StoreLoss.Release)
            throw Refuse.Invalid("invalid-field", "storeLoss", Word(vip.StoreLoss),
                "this setting applies only to fenced mode; plain VRRP does not depend on the managers",
                "leave --store-loss out, or use --mode fenced");
        if (vip.AnnounceMs is > 0 and < 1000)
            throw Refuse.Invalid("invalid-field", "announceMs", Names.Text(vip.AnnounceMs),
                "the interval is too short: every host on the segment has to process each gratuitous ARP",
                "use 1s to 1h, or 0 for none");
        var partners = (spec.Partners ?? before.Partners.Select(known => $"{known}")).Select(text => Partner(text, addresses)).ToList();
        if (spec is VipUpdateRequest { Unicast: false } && partners.Count > 0)
            throw Refuse.Invalid("invalid-field", "unicast", "false",
                "the floating VIP has partners (VRRP routers outside the cluster), which require unicast",
                "remove the partners as well: --partner ''");
        vip = vip with
        {
            Addresses = [.. addresses.Select(a => a.ToString())],
            Excluded = [.. excluded.Select(a => a.ToString())],
            Routes = spec.Routes?.ConvertAll(Route) ?? before.Routes,
            Rules = spec.Rules?.ConvertAll(text => Routing("rules", text, VirtualRule.Parse).ToString()) ?? before.Rules,
            Interface = Names.Interface(vip.Interface),
            // Partners imply unicast, which ends when they are removed.
            Unicast = partners.Count > 0 || (spec.Unicast ?? (before.Unicast && before.Partners.Count == 0)),
            Partners = partners,
            SyncGroup = vip.SyncGroup is null ? null : Names.Label("syncGroup", vip.SyncGroup),
            Tracks = spec.Tracks?.ConvertAll(VipTrackSpecs.Parse) ?? before.Tracks,
            Notify = spec.Notify is "" ? null : VipPrograms.Path("notify", spec.Notify ?? before.Notify),
            NotifyStates = spec.NotifyStates is null ? before.NotifyStates : States(vip.Mode, spec.NotifyStates),
            NotifyScripts = spec.NotifyScripts is []
                ? null
                : spec.NotifyScripts?.ConvertAll(text => VipPrograms.NotifyScript(text, vip.SyncGroup)) ?? before.NotifyScripts,
            OnTakeover = VipPrograms.Path("onTakeover", vip.OnTakeover),
            ScriptUser = VipPrograms.User(vip.ScriptUser),
            ServiceId = spec.Service is "" ? null : before.ServiceId,
            Ports = spec.Ports?.ConvertAll(text => Port(text, serviceIdOf)) ?? (spec.Service is "" ? [] : before.Ports),
        };
        if (vip.NoLinkLocal && !vip.HasFamily(AddressFamily.InterNetworkV6))
            throw Refuse.Invalid("invalid-field", "noLinkLocal", "true", "the floating VIP has no IPv6 address",
                "turn the setting off with --no-link-local=false, or add an IPv6 address");
        CheckPlain(vip);
        CheckWire(vip, addresses);
        CheckPorts(vip, hasService: !string.IsNullOrEmpty(spec.Service ?? before.ServiceId));
        VipOptions.Set.CheckRanges(vip);
        return vip;
    }

    /// <summary><c>N</c> or <c>NODE=N</c>.</summary>
    public static (string? Node, int Priority) Priority(string spec)
    {
        var equals = spec.LastIndexOf('=');
        var text = spec[(equals + 1)..];
        if (!int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var priority)
            || priority > 254 || (equals < 0 && priority == 0))
            throw Refuse.Invalid("invalid-priority", "priorities", spec, "expected [NODE=]PRIORITY, with a priority from 1 to 254",
                "use 1 to 254, such as 100 or node1=150; NODE=0 excludes a node");
        return (equals < 0 ? null : spec[..equals], priority);
    }

    private static VirtualAddress Address(string field, string text)
    {
        const string remedy = "write it as 192.0.2.100/24 or 2001:db8::100/64";
        var slash = text.IndexOf('/', StringComparison.Ordinal);
        if (Prefixes.ParseAddress(slash < 0 ? text : text[..slash]) is not { } address)
            throw Refuse.Invalid("invalid-address", field, text, "expected an IP address", remedy);
        if (address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any)
            || IPAddress.IsLoopback(address) || address.IsIPv6Multicast || address.GetAddressBytes() is [>= 224, _, _, _])
            throw Refuse.Invalid("invalid-address", field, text, "this is not a unicast address that a node can hold",
                "choose an address in the interface's subnet");
        var length = address.IsIPv6LinkLocal ? MaxLinkLocalPrefix : Prefixes.Bits(address);
        if (slash >= 0 && (!int.TryParse(text.AsSpan(slash + 1), NumberStyles.None, CultureInfo.InvariantCulture, out length)
            || length < 1 || length > Prefixes.Bits(address)))
            throw Refuse.Invalid("invalid-address", field, text, $"the prefix length must be 1 to {Prefixes.Bits(address)}", remedy);
        return new VirtualAddress(address, length);
    }

    private static string Route(string text)
    {
        var route = Routing("routes", text, VirtualRoute.Parse);
        if (route.Interface is { } name)
            Names.Interface(name);
        return route.ToString();
    }

    private static T Routing<T>(string field, string text, Func<string, T> parse)
    {
        try
        {
            return parse(text);
        }
        catch (FormatException e)
        {
            var parts = e.Message.Split("; ", 2);
            throw Refuse.Invalid("invalid-field", field, text, parts[0], parts[1]);
        }
    }

    private static IPAddress Partner(string text, IReadOnlyList<VirtualAddress> addresses)
    {
        if (Prefixes.ParseAddress(text) is not { } partner)
            throw Refuse.Invalid("invalid-address", "partners", text, "expected an IP address",
                "write the other router's own address, such as 192.0.2.7");
        if (addresses.All(a => a.Address.AddressFamily != partner.AddressFamily))
            throw Refuse.Invalid("invalid-address", "partners", text, "the floating VIP has no address in this address family",
                "give the other router's address in the floating VIP's address family");
        return addresses.All(a => !a.Address.Equals(partner)) ? partner : throw Refuse.Invalid(
            "invalid-address", "partners", text, "this is the floating VIP's own address", "write the other router's own address");
    }

    /// <summary>A setting in use that only plain VRRP has: routers outside the cluster cannot take a lease.</summary>
    /// <returns>With the argument that clears the option.</returns>
    public static (string Field, string Option, string Empty)? PlainSetting(FloatingVip vip) =>
        vip.Partners.Count > 0 ? ("partners", "--partner", "''")
        : vip.AuthPass is not null ? ("authPass", "--auth-pass", "''")
        : vip.StartupDelayMs > 0 ? ("startupDelayMs", "--startup-delay", "0")
        : null;

    private static void CheckPlain(FloatingVip vip)
    {
        if (vip.Mode == FloatingVipMode.Fenced && PlainSetting(vip) is var (field, option, empty))
            throw Refuse.Invalid("invalid-field", field, null,
                "this setting applies only to plain VRRP; in fenced mode a lease from the managers selects the holder",
                vip.Converted
                    ? $"clear it in the same command: {option} {empty}"
                    : $"leave {option} out, or use --mode vrrp");
    }

    // What the virtual routers themselves refuse, in their own words: version, interval, number of addresses.
    private static void CheckWire(FloatingVip vip, IReadOnlyList<VirtualAddress> addresses)
    {
        if (vip.AdvertMs % 10 != 0)
            throw Refuse.Invalid("invalid-advert", "advertMs", Names.Text(vip.AdvertMs),
                "VRRP encodes the advertisement interval in hundredths of a second",
                "choose a multiple of 10 ms");
        foreach (var family in addresses.GroupBy(a => a.Address.AddressFamily))
        {
            try
            {
                new VrrpConfig
                {
                    VirtualRouterId = (byte)vip.Vrid,
                    Version = (VrrpVersion)vip.Version,
                    AdvertisementIntervalCs = vip.AdvertMs / 10,
                    Addresses = [.. family],
                    Password = vip.AuthPass,
                }.Validate();
            }
            catch (ArgumentException e)
            {
                var (field, problem) = e.Message.Split(": ", 2) is [var first, var rest] ? (first, rest) : ("vip", e.Message);
                var parts = problem.Split("; ", 2);
                throw Refuse.Invalid($"invalid-{field}", field, null, parts[0],
                    parts.Length == 2 ? parts[1] : "see 'overlaynet floating-vip create --help'");
            }
        }
    }

    private static void CheckPorts(FloatingVip vip, bool hasService)
    {
        if (!hasService && vip.Ports.Any(port => port.ServiceId is null))
            throw Refuse.Invalid("missing-field", "service", null, "ports of a floating VIP require a service to forward to",
                "name the service with --service, or leave --port out");
        if (hasService && vip.Ports.Count == 0)
            throw Refuse.Invalid("missing-field", "ports", null, "a floating VIP with a service requires at least one port",
                "give the ports with --port, such as --port 80");
        var ports = vip.Ports.Select(port => port.AsServicePort()).OrderBy(port => port.Protocol).ThenBy(port => port.Published).ToList();
        if (ports.Skip(1).Where((port, before) => port.Overlaps(ports[before])).FirstOrDefault() is { } twice)
            throw Refuse.Invalid("duplicate-port", "ports", Names.Text(twice.Published), "the port is listed twice", "list it once");
    }

    private static FloatingVipPort Port(string spec, Func<string, string> serviceIdOf)
    {
        var (mapping, service) = PortSyntax.SplitService(spec);
        var parsed = PortSpecs.Parse(mapping, PublishMode.Ingress);
        if (parsed.On is not null)
            throw Refuse.Invalid("invalid-port", "ports", spec, "a floating VIP's port is open on all of the floating VIP's addresses",
                "leave the address out, or create another floating VIP in the same --sync-group");
        return new FloatingVipPort
        {
            Protocol = parsed.Protocol,
            Port = parsed.Published == 0 ? parsed.Target : parsed.Published,
            Target = parsed.Target,
            Further = parsed.Further,
            ServiceId = service is null ? null : serviceIdOf(service),
        };
    }

    private static Dictionary<string, string> States(FloatingVipMode mode, Dictionary<string, string> programs)
    {
        var states = mode == FloatingVipMode.Fenced ? Enum.GetNames<FenceState>() : Enum.GetNames<VrrpState>();
        var words = states.Select(state => state.ToLowerInvariant()).ToList();
        foreach (var (state, path) in programs)
        {
            if (!words.Contains(state))
                throw Refuse.Invalid("invalid-field", "notifyStates", state, "unknown floating VIP state",
                    $"use one of {string.Join(", ", words)}");
            VipPrograms.Path("notifyStates", path);
        }
        return programs;
    }

    private static string Word(StoreLoss value) => value == StoreLoss.HoldAll ? "hold-all" : value.ToString().ToLowerInvariant();
}
