using OverlayNet.ClusterTests.Harness;
using Xunit.Abstractions;

namespace OverlayNet.GuestTests.Framework;

/// <summary>The kernel that tools/guest-run is going to boot, and which tests it cannot run.</summary>
/// <param name="Emulated">Debian's kernel under QEMU, five to eight times slower than User-Mode Linux.</param>
public sealed record GuestKernel(bool Emulated, Version Release)
{
    /// <summary>Name of the trait by which a test says what it needs: <see cref="Speed"/> or <see cref="Tcx"/>.</summary>
    public const string Needs = "Needs";

    /// <summary>The test runs daemons or makes thousands of connections, which run into timeouts on an emulated processor.</summary>
    public const string Speed = "Speed";

    /// <summary>The test attaches BPF programs by TCX.</summary>
    public const string Tcx = "Tcx";

    private const string Remedy = "'sudo tools/guest-kernel build' provides one";
    private static readonly Version FirstWithTcx = new(6, 6);

    internal static GuestKernel Describe()
    {
        // "qemu 6.1"
        var words = Commands.Run(TimeSpan.FromMinutes(10), Path.Combine(Tree.Root, "tools", "guest-kernel"), "describe").Succeeded().Text
            .Split(' ');
        return new GuestKernel(words[0] == "qemu", Version.Parse(words[1]));
    }

    /// <returns>Why this kernel cannot run the test, and how to get one that can; null: it can.</returns>
    internal string? SkipReason(ITestCase test)
    {
        var needs = test.Traits.GetValueOrDefault(Needs) ?? [];
        return needs.Contains(Tcx) && Release < FirstWithTcx
            ? $"needs a guest kernel with TCX (Linux {FirstWithTcx}), and this one is {Release}; {Remedy}"
            : needs.Contains(Speed) && Emulated ? $"needs a faster guest kernel than the emulated one; {Remedy}"
            : null;
    }
}
