using OverlayNet.TestRunner.Host;

namespace OverlayNet.TestRunner.Scheduling;

/// <summary>A test method and the kind of tests (the project) that it belongs to.</summary>
internal sealed record Test(string Kind, TestMethod Method)
{
    public const string Unit = "unit", Guest = "guest";

    /// <summary>
    /// Kind, namespaces below the project's, class and method: <c>cluster/dns/KernelAnswersTests/Names_are_answered</c>. Namespaces are
    /// the areas, in lower case.
    /// </summary>
    public string Path { get; } = PathOf(Kind, Method.FullName);

    public string ClassPath => Path[..Path.LastIndexOf('/')];

    /// <summary>Whether the selector's parts are consecutive parts of <see cref="Path"/>, in any case.</summary>
    public bool Matches(string selector) => $"/{Path}/".Contains($"/{selector.Trim('/')}/", StringComparison.OrdinalIgnoreCase);

    private static string PathOf(string kind, string fullName)
    {
        // OverlayNet.ClusterTests.Dns.KernelAnswersTests.Names_are_answered
        var parts = fullName.Split('.');
        return string.Join('/', [kind, .. parts[2..^2].Select(area => area.ToLowerInvariant()), .. parts[^2..]]);
    }
}
