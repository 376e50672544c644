using OverlayNet.Daemon.Registry;
using OverlayNet.TestHarness.Compatibility;

namespace OverlayNet.UnitTests.Promises;

public sealed class Release6af670dDataTests() : ReleasedDataTests(Releases.Of6af670d)
{
    protected override string[] JournalAddresses => ["192.0.2.100/24", "fe80::200:5eff:fe00:235/64", "2001:db8:2::100/64"];

    [Fact]
    public async Task One_letter_of_a_label_is_seen() =>
        Assert.Equal(["node 03200c1f81f4/labels/zone: \"z2\" instead of \"z1\""],
            await DifferencesAfterChange(Kinds.Node.Key("03200c1f81f4"), "\"zone\":\"z1\"", "\"zone\":\"z2\""));
}
