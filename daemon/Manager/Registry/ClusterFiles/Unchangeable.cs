using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Refuses a file that changes an option which is fixed when the object is created.</summary>
internal static class Unchangeable
{
    /// <exception cref="RegistryException">409: names the setting, its current value, and the remedy.</exception>
    public static void Check(Network network, NetworkCreateRequest request) =>
        Check(NetworkOptions.Set, network, NetworkSettings.Parse(request), request, "network",
            "create a new network, move the containers to it, and remove this network");

    /// <inheritdoc cref="Check(Network, NetworkCreateRequest)"/>
    public static void Check(FloatingVip vip, VipCreateRequest request) =>
        // A plain floating VIP can become fenced.
        Check(VipOptions.Set, request.Mode == FloatingVipMode.Fenced ? vip with { Mode = request.Mode } : vip,
            VipOptions.Set.Store(VipOptions.Set.Defaults, request, isNew: true), request, "floating VIP",
            $"remove the floating VIP ('overlaynet floating-vip rm {vip.Name}') and apply again; " +
            "its addresses are unreachable meanwhile, " +
            "for at least 10 s if it is fenced and 10 minutes with --store-loss hold-all");

    private static void Check<T>(OptionSet<T> options, T current, T wanted, object request, string kind, string remedy) where T : class
    {
        foreach (var option in options.All.Where(one => one.Use == OptionUse.CreateOnly && !(one.IsAllocated && one.Get(request) is null)))
        {
            var (has, wants) = (option.Load!(current), option.Load(wanted));
            if (!Equals(has, wants))
                throw Refuse.Conflict("unchangeable", option.Field, option.Text(wants),
                    $"this setting is currently {option.Text(has)} and cannot be changed after the {kind} is created",
                    $"keep the value {option.Text(has)} in the file, or {remedy}");
        }
    }
}
