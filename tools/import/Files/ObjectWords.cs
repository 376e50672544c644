using OverlayNet.Contracts;

namespace OverlayNet.Tools.Files;

/// <summary>A request for an object as the settings of a cluster file. Default values are left out.</summary>
internal static class ObjectWords
{
    public static List<Setting> Of(WantedObject wanted) => wanted switch
    {
        { Network: { } network } => Of(NetworkOptions.Set.All, network),
        { Service: { } service } => Of(ServiceOptions.Set.All, service),
        { Vip: { } vip } => Of(VipOptions.Set.All, vip),
        _ => [],
    };

    private static List<Setting> Of(IEnumerable<SpecOption> options, object spec) =>
        [.. options.Where(option => option.Use != OptionUse.UpdateOnly).Select(option => Of(option, spec)).OfType<Setting>()];

    private static Setting? Of(SpecOption option, object spec) => (option.ToFlag ?? option.Get)(spec) switch
    {
        var value when SpecOption.IsEmpty(value) || (option.ToFlag is null && value!.Equals(option.Initial)) => null,
        IReadOnlyDictionary<string, string> named => new Setting(option.Key, Named: named),
        IReadOnlyList<string> several => new Setting(option.Key, Several: several),
        var value => new Setting(option.Key, option.Text(value)) { IsText = value is string },
    };
}
