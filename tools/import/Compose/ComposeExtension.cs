using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Import.Docker;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>The top-level <c>x-overlaynet</c> of a Compose project.</summary>
/// <param name="IsSwarmStack">The file means what it does in Swarm.</param>
/// <param name="Hosts">The URLs of nodes' Docker, by node name.</param>
internal sealed record ComposeExtension(bool IsSwarmStack, IReadOnlyList<MapEntry> Hosts, IReadOnlyList<FileObject> FloatingVips)
{
    private static readonly string[] Keys = ["hosts", "swarm-stack", "vips"];

    public static ComposeExtension Read(ComposeProject project, List<Problem> problems)
    {
        var node = project.Document[ExtensionSettings.Key];
        foreach (var entry in ExtensionSettings.Entries(node, problems).Where(entry => !Keys.Contains(entry.Key)))
            problems.Add(new Problem(entry.Place, $"{ExtensionSettings.Key} has no top-level key '{entry.Key}'",
                $"use {string.Join(", ", Keys)}; the settings of a service or network go under its own {ExtensionSettings.Key}"));
        var settings = node as MapNode;
        if (settings?["swarm-stack"] is { } stack && Booleans.Parse(settings.Text("swarm-stack")) is null)
            problems.Add(new Problem(stack.Place, "'swarm-stack' is neither true nor false", "write 'swarm-stack: true', or omit it"));
        return new(Booleans.Parse(settings?.Text("swarm-stack")) == true, ExtensionSettings.Entries(settings?["hosts"], problems),
        [
            .. ExtensionSettings.Entries(settings?["vips"], problems)
                .Select(vip => new FileObject("vips", vip.Key, ExtensionSettings.Read(vip.Value, [], problems)) { Place = vip.Place }),
        ]);
    }
}
