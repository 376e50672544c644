using OverlayNet.Vip;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.UnitTests.Vip;

public sealed class FirstHoldersTests
{
    [Fact]
    public void A_server_that_stays_away_gives_its_port_up()
    {
        var (time, saved) = (new ManualTime(), new List<FirstHolder>());
        var (gone, running) = (new FirstHolder(VipPort.Tcp, 80, "nginx"), new FirstHolder(VipPort.Tcp, 25, "master"));
        var holders = new FirstHolders([gone, running], list => saved = list, time);

        time.Advance(FirstHolders.MaxAbsence);
        holders.Seen(running);
        holders.RemoveAbsent();
        Assert.True(holders.Contains(gone));
        time.Advance(TimeSpan.FromSeconds(1));
        holders.RemoveAbsent();

        Assert.Equal([running], saved);
    }
}
