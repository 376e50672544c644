using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Lists;

/// <summary>The lists among the declared options of networks, services and floating VIPs.</summary>
internal static class ObjectLists
{
    public static IEnumerable<EditableList<Network, NetworkUpdateRequest>> OfNetworks() =>
        Lists(NetworkOptions.Set).Where(option => option.Type == OptionType.Labels).Select(Stored<Network, NetworkUpdateRequest>);

    public static IEnumerable<EditableList<Service, ServiceUpdateRequest>> OfServices() => Lists(ServiceOptions.Set).Select(option =>
    {
        var list = Stored<Service, ServiceUpdateRequest>(option);
        return option.Flag switch
        {
            "--port" => list with
            {
                Rules = ListRules.ServicePorts,
                // A service without ports forwards all of them, and adding one must not end that.
                Write = (request, service, ports) => list.Write(
                    service.Ports.Count == 0 ? request with { AllPorts = request.AllPorts ?? true } : request, service, ports),
                EmptyAllows = service => service.ForwardsEveryPort() ? null : "all ports",
            },
            "--allow-from" => list with { EmptyAllows = _ => "all clients" },
            "--node" => list with { EmptyAllows = _ => "all nodes" },
            "--health-option" => list with
            {
                ReadAsync = HealthAsync,
                Write = (request, _, words) => request with { Health = [.. words, .. request.Health ?? []] },
                ReplacedBy = "--health",
                Notice = removed => removed.FindAll(ListRules.IsSetting) is { Count: > 0 } settings
                    ? $"--health replaced the check and dropped its settings {EditableList.Quote(settings)}"
                    : null,
            },
            _ => list,
        };
    });

    public static IEnumerable<EditableList<FloatingVip, VipUpdateRequest>> OfFloatingVips() => Lists(VipOptions.Set).Select(option =>
    {
        var list = Stored<FloatingVip, VipUpdateRequest>(option);
        // The stored object has IDs where these have the names of nodes and services.
        var exported = list with { ReadAsync = (api, vip, cancellation) => ExportedAsync(api, vip, option, cancellation) };
        return option.Flag switch
        {
            "--priority" => exported with { EmptyAllows = _ => "all nodes" },
            "--node-label" => list with { EmptyAllows = vip => vip.Priority > 0 ? "all nodes" : null },
            "--node-interface" or "--egress" => exported,
            "--port" => exported with { Rules = ListRules.FloatingVipPorts },
            // Its two fields are replaced separately.
            "--notify" => exported with { Write = (request, vip, programs) => list.Write(list.Write(request, vip, []), vip, programs) },
            _ => list,
        };
    });

    private static IEnumerable<SpecOption> Lists<T>(OptionSet<T> options) where T : class =>
        options.All.Where(option => option is { IsRepeatable: true, Use: OptionUse.CreateAndUpdate });

    private static EditableList<T, TRequest> Stored<T, TRequest>(SpecOption option) where T : class where TRequest : class
    {
        TRequest Set(TRequest request, object value)
        {
            (option.FromFlag ?? option.Set)(request, value);
            return request;
        }
        return option.Type == OptionType.Labels
            ? EditableList.OfLabels<T, TRequest>(stored => (IReadOnlyDictionary<string, string>)option.Load!(stored)!, Set, option.Flag)
            : EditableList.Of<T, TRequest>(option.Flag, option.Type == OptionType.Ports ? "PORT" : option.ValueName, RulesOf(option),
                stored => (IEnumerable<string>)option.Load!(stored)!, Set);
    }

    private static ListRules RulesOf(SpecOption option) => option.Flag switch
    {
        "--alias" => ListRules.Names,
        "--address" or "--excluded-address" or "--partner" or "--allow-from" => ListRules.Addresses,
        "--priority" or "--node-interface" => ListRules.Assignments("NODE"),
        "--notify" => ListRules.Assignments("STATE|PATH"),
        "--health-option" => ListRules.HealthSettings,
        _ => ListRules.WithSettings,
    };

    private static async Task<List<string>> HealthAsync(ApiClient api, Service service, CancellationToken cancellation)
    {
        var network = await api.CallAsync(NetworksApi.Show.For(service.NetworkId), cancellation);
        return (await ExportAsync(api, one => one.Service?.Name == service.Name && one.Service.Network == network.Name, cancellation))
            .Service!.Health ?? [];
    }

    private static async Task<List<string>> ExportedAsync(ApiClient api, FloatingVip vip, SpecOption option, CancellationToken cancellation)
    {
        var spec = (await ExportAsync(api, one => one.Vip?.Name == vip.Name, cancellation)).Vip!;
        var entries = (List<string>?)(option.ToFlag ?? option.Get)(spec) ?? [];
        // An export leaves out the other nodes' priority where it is the default. Without it, a first NODE=N would exclude them.
        return option.Flag == "--priority" && vip.Priority > 0 ? [.. entries.Union([Text.Number(vip.Priority)])] : entries;
    }

    private static async Task<WantedObject> ExportAsync(ApiClient api, Func<WantedObject, bool> isWanted, CancellationToken cancellation) =>
        (await api.CallAsync(ClusterApi.Export, cancellation)).Objects.FirstOrDefault(isWanted)
            ?? throw new CommandFailure(ExitCodes.Failed, "the object was removed while the command ran");
}
