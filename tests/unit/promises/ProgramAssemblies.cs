using System.Reflection;

namespace OverlayNet.UnitTests.Promises;

internal static class ProgramAssemblies
{
    /// <summary>The assemblies of the projects in daemon/ and tools/.</summary>
    public static IReadOnlyList<Assembly> All { get; } =
    [
        .. ((string[])["overlaynetd.dll", "overlaynet.dll", "OverlayNet.Daemon.*.dll", "OverlayNet.Tools.*.dll"])
            .SelectMany(pattern => Directory.GetFiles(AppContext.BaseDirectory, pattern)).Order(StringComparer.Ordinal)
            .Select(file => Assembly.Load(Path.GetFileNameWithoutExtension(file))),
    ];
}
