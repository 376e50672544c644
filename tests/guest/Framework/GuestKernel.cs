using OverlayNet.TestHarness;
using Xunit.Sdk;

namespace OverlayNet.GuestTests.Framework;

/// <summary>The kernel that tools/guest-run is going to boot, and which tests it cannot run.</summary>
/// <param name="Emulated">Debian's kernel under QEMU, five to eight times slower than User-Mode Linux.</param>
public sealed record GuestKernel(bool Emulated)
{
    /// <summary>Name of the trait by which a test says what it needs: <see cref="Speed"/> or <see cref="Stock"/>.</summary>
    public const string Needs = "Needs";

    /// <summary>The test runs daemons or makes thousands of connections, which run into timeouts on an emulated processor.</summary>
    public const string Speed = "Speed";

    /// <summary>The test needs Debian's kernel, which has tracepoints and BTF. Also names the classes that share one boot.</summary>
    public const string Stock = "Stock";

    private const string Remedy = "'sudo tools/guest-kernel build' provides one";

    internal static GuestKernel Describe()
    {
        // "qemu 6.1"
        var words = Commands.Run(TimeSpan.FromMinutes(10), Path.Combine(Tree.Root, "tools", "guest-kernel"), "describe").Succeeded().Text
            .Split(' ');
        return new GuestKernel(words[0] == "qemu");
    }

    /// <returns>Why this kernel cannot run the test, and how to get one that can; null: it can.</returns>
    internal string? SkipReason(ITestCase test) => test.Traits.GetValueOrDefault(Needs) switch
    {
        { } needs when Emulated && needs.Contains(Speed) => $"needs a faster guest kernel than the emulated one; {Remedy}",
        { } needs when !Emulated && needs.Contains(Stock) => "needs Debian's kernel; set OVERLAYNET_GUEST_KERNEL=qemu",
        _ => null,
    };
}
