using System.Runtime.InteropServices;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Package;

/// <summary>Runs tools/build-deb and tools/build-rpm, and removes their packages afterwards.</summary>
internal sealed class PackageBuilder : IDisposable
{
    public static string HostArchitecture => RuntimeInformation.OSArchitecture == Architecture.Arm64 ? "arm64" : "amd64";

    public string Output { get; } = Directory.CreateTempSubdirectory("overlaynet-test-packages-").FullName;

    public string Deb(string architecture) => Build("build-deb", ProgramsFor(architecture));

    public string Rpm(string architecture, int release = 1) => Build("build-rpm", ProgramsFor(architecture), $"RPM_RELEASE={release}");

    public string Build(string tool, string[] arguments, params string[] environment) => Commands.Run(TimeSpan.FromHours(1), "env",
        [.. environment, Path.Combine(Tree.Root, "tools", tool), "--output", Output, .. arguments]).Succeeded().Lines[^1];

    public void Dispose() => Directory.Delete(Output, recursive: true);

    /// <summary>The programs under test. Those of the other architecture are compiled, unless OVERLAYNET_CROSS_OUT has them.</summary>
    private static string[] ProgramsFor(string architecture) =>
        (architecture == HostArchitecture ? Tree.Out : Environment.GetEnvironmentVariable("OVERLAYNET_CROSS_OUT")) is { } programs
            ? ["--arch", architecture, "--programs", programs]
            : ["--arch", architecture];
}
