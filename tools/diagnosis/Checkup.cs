using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Checks;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis;

/// <summary>One check: plain judgement of what was read, or an attempt.</summary>
/// <param name="IsSure">It tries for itself whether a fault passes; what others find is looked at again a moment later.</param>
internal sealed record CheckupPart(string Name, Func<CheckupInput, List<DoctorStage>, IEnumerable<Diagnosed>> Check, bool IsSure = false)
{
    public CheckupPart(string name, Func<CheckupInput, IEnumerable<Diagnosed>> check, bool isSure = false)
        : this(name, (input, _) => check(input), isSure)
    {
    }

    /// <summary>It is about traffic that a witness neither carries nor needs to reach.</summary>
    public bool NeedsDataPlane { get; init; }

    /// <summary>Its probes that find firewall faults, which <c>--only firewall</c> runs too; null: it has none.</summary>
    public Func<CheckupInput, IEnumerable<Diagnosed>>? FirewallProbes { get; init; }
}

/// <summary>The checks that can be made without a daemon. None leaves a change behind; one that fails is itself a finding.</summary>
internal static class Checkup
{
    private const string Firewall = "firewall";

    public static IReadOnlyList<CheckupPart> All { get; } =
    [
        new("services", ServiceChecks.Run, isSure: true)
        {
            NeedsDataPlane = true,
            FirewallProbes = input => PublishedChecks.Run(input).Select(port => port.Found),
        },
        new("services", ClientAddressChecks.Run, isSure: true) { NeedsDataPlane = true },
        new("daemon", DaemonChecks.Run),
        new("nodes", NodeChecks.Run, isSure: true),
        new("state", StateChecks.Run),
        new("host", HostChecks.Run),
        new("host", ConflictChecks.Run),
        new("settings", LinkSettingChecks.Run),
        new("routes", RouteChecks.Run),
        new(Firewall, FirewallChecks.Run, isSure: true),
        new(Firewall, FirewallChecks.Masquerade),
        new("links", LinkChecks.Run),
        new("forwarding", ForwardingChecks.Run),
        new("addresses", AddressChecks.Run),
        new("containers", ContainerChecks.Run),
        new("containers", PolicyChecks.Run, isSure: true),
        new("containers", EgressChecks.Run, isSure: true),
        new("containers", LookupChecks.Run, isSure: true),
        new("balancer", BalancerChecks.Run),
        new("limits", LimitChecks.Run),
        new("paths", PathChecks.Run, isSure: true) { FirewallProbes = PathChecks.Run },
        new("paths", AvoidedBackendChecks.Run, isSure: true) { NeedsDataPlane = true },
        new("outside", OutsideChecks.Run, isSure: true) { NeedsDataPlane = true, FirewallProbes = OutsideChecks.Run },
        new("outside", EgressMtuChecks.Run, isSure: true) { NeedsDataPlane = true },
        new("vips", VipChecks.Run),
        new("vips", VipReachability.Run, isSure: true) { NeedsDataPlane = true },
        new("vips", VipGatewayChecks.Run) { NeedsDataPlane = true },
        new("dns", DnsChecks.Run, IsSure: true) { NeedsDataPlane = true, FirewallProbes = input => DnsChecks.Run(input, []) },
        new("names", NameChecks.Run, isSure: true) { NeedsDataPlane = true },
    ];

    /// <summary>The groups that <c>--only</c> selects.</summary>
    public static IReadOnlyList<string> Names => [.. All.Select(part => part.Name).Distinct()];

    /// <param name="only">Names of groups; empty: all.</param>
    public static IEnumerable<CheckupPart> Select(IReadOnlyCollection<string> only) =>
        from part in All
        let isSelected = only.Count == 0 || only.Contains(part.Name)
        where isSelected || (only.Contains(Firewall) && part.FirewallProbes is not null)
        select isSelected ? part : part with
        {
            Name = Firewall,
            // Other nodes ask for this group, so it must not ask for theirs in turn.
            Check = (input, _) => part.FirewallProbes!(input with { Theirs = _ => null, PathTo = (_, _, _) => null, Upstreams = null })
                .Where(found => found.Finding.Check.StartsWith($"{Firewall}.", StringComparison.Ordinal)),
        };

    /// <param name="stages">Gets what the check asked and how long the answers took.</param>
    public static List<Diagnosed> Try(CheckupPart part, CheckupInput input, List<DoctorStage> stages)
    {
        try
        {
            return part.NeedsDataPlane && input.Node.Self is { Witness: true } ? [] : [.. part.Check(input, stages)];
        }
        catch (Exception e)
        {
            // Whatever it is, the other checks go on.
            return [DoctorChecks.DoctorFailed.Diagnose(part.Name, $"this check could not run: {e.Reason()}", null,
                Environment.IsPrivilegedProcess
                    ? "fix the reported error and run 'overlaynet doctor' again; the other checks are not affected"
                    : "run 'overlaynet doctor' as root")];
        }
    }
}
