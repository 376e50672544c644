using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>
/// A project's policy and egress rules name its networks and services by their keys. The cluster may call them otherwise, as in a
/// stack, and a rule with the key would then silently select nothing.
/// </summary>
internal sealed partial class RuleNames(Conversion conversion)
{
    /// <summary>Such a name means the group, which may have other services in it.</summary>
    private readonly HashSet<string> _labelled =
    [
        .. conversion.Source.Services.SelectMany(service => service.ContainerLabels).Where(label => label.Key == PolicyNames.GroupLabel)
            .SelectMany(label => PolicyNames.Split((label.Value as TextNode)?.Text)),
    ];

    public void Convert(List<FileObject> objects)
    {
        foreach (var (index, item) in objects.Index().ToList())
        {
            if (item.Section is "networks" or "vips")
                objects[index] = item with { Settings = [.. item.Settings.Select(setting => Convert(item.Section, setting))] };
        }
    }

    private Setting Convert(string section, Setting setting)
    {
        Func<string, string>? convert = (section, setting.Key) switch
        {
            ("networks", "allow") => rule => PolicyEnd().Replace(rule, name => Group(name.Value)),
            ("networks", "ingress" or "egress") => mode => mode.Split('=', 2) is [var name, var word] ? $"{Group(name)}={word}" : mode,
            ("vips", "egress") => rule => rule.Split(' ', StringSplitOptions.RemoveEmptyEntries) is [var network, var from, var to]
                ? $"{Network(network)} {Group(from)} {to}" : rule,
            _ => null,
        };
        return convert is null ? setting
            : setting with { One = setting.One is null ? null : convert(setting.One), Several = setting.Several?.Select(convert).ToList() };
    }

    private string Network(string key) => conversion.Source.Networks.FirstOrDefault(network => network.Key == key) is { } own
        && conversion.Networks.TryGetValue(own.Name, out var converted) ? converted.Name : key;

    private string Group(string key) => PolicyNames.IsReserved(key) || _labelled.Contains(key) ? key
        : conversion.Services.FirstOrDefault(service => service.Source.Key == key) switch
        {
            null => key,
            { Name: { } name } => PolicyNames.GroupFor(name),
            { Source.Project: var project } => $"{project}.{key}",
        };

    /// <summary>The name at the start of a word, without its port or <c>/routed</c>.</summary>
    [GeneratedRegex(@"(?<!\S)[^\s:/]+")]
    private static partial Regex PolicyEnd();
}
