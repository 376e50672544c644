using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.UnitTests.Kernel.Nftables;

public sealed class OwnedTableTests
{
    [Fact]
    public void Removing_a_missing_chain_starts_no_transaction_for_the_kernel_to_abort()
    {
        const ushort getChain = 0xa04;
        var transport = new ScriptedNetlinkTransport(sent => sent.Select(message => ScriptedNetlinkTransport.Ack(message, Libc.ENOENT)));
        using var kernel = new NfTables(new NetlinkSocket(transport));

        OwnedTable.RemoveChain(kernel, new NfTable(NfFamily.Netdev, "filter"), "port");

        Assert.Equal(getChain, Assert.Single(transport.Sent).Type);
    }
}
