using System.Net;
using OverlayNet.Dns.InKernel;
using OverlayNet.Kernel;

namespace OverlayNet.TestHarness.KernelDns;

/// <summary>In-kernel answers through a tc filter, which must behave like a TCX link.</summary>
/// <param name="tcx">True on a kernel without TCX, where the fallback has to be found.</param>
public abstract class ClsactAnswersContract(bool tcx) : KernelAnswersNetwork(tcx)
{
    [Fact]
    public void The_kernel_gives_the_daemons_answers_at_the_bridge_and_at_a_port()
    {
        AssertAnsweredInKernel();
        Answers.Detach(Attached);
        Attach(device: BridgePort);
        AssertAnsweredInKernel();
    }

    [Fact]
    public void A_successor_replaces_the_filter_that_answered_without_a_daemon()
    {
        using var socket = Connect(Gateway4);
        Exchange(socket, Query("web", 1));
        using var kept = DescriptorChannel.Duplicate(Answers.LinkOf(Attached));
        Server.Dispose();
        Answers.Dispose();
        Assert.Equal([10, 66, 9, 9], Exchange(socket, Query("web", 1))[^4..]);

        Answers = new KernelAnswers(queriesPerSecond: 0, tcx: false);
        Server = Start(Answers, Gateway4, Gateway6);
        Server.Apply(Config(IPAddress.Parse("10.66.7.7"), 9));
        Assert.True(Attach(DescriptorChannel.Duplicate(kept)));

        Assert.Equal([10, 66, 7, 7], Exchange(socket, Query("web", 1))[^4..]);
        AssertAnsweredInKernel();
        Assert.Equal(1, Shell.Run($"tc -n {NetworkNetns} filter show dev {Device} ingress").AsSpan().Count("overlaynet-dns-"));
    }

    [Fact]
    public void Filters_do_not_pile_up_behind_another_classifier()
    {
        Shell.Run($"tc -n {NetworkNetns} filter delete dev {Device} ingress");
        Shell.Run($"tc -n {NetworkNetns} filter add dev {Device} ingress prio 1 u32 match ip dst 192.0.2.1");
        for (var round = 0; round < 3; round++)
        {
            Answers.Detach(Attached);
            Attach();
        }

        AssertAnsweredInKernel();
        Assert.Equal(1, Shell.Run($"tc -n {NetworkNetns} filter show dev {Device} ingress").AsSpan().Count("overlaynet-dns-"));
    }

    [Fact]
    public void A_successor_without_kernel_answers_is_not_overruled_by_the_filter()
    {
        using var socket = Connect(Gateway4);
        Exchange(socket, Query("web", 1));
        Server.Dispose();
        Answers.Dispose();

        Server = Start(null, Gateway4);
        Server.Apply(Config(IPAddress.Parse("10.66.7.7"), 9));

        Wait.Until("the kernel has emptied the program array", () => Exchange(socket, Query("web", 1))[^1] == 7);
    }

    [Fact]
    public void A_deleted_filter_is_noticed_and_a_detached_one_is_silent()
    {
        Assert.True(Answers.Holds(Attached));
        Shell.Run($"tc -n {NetworkNetns} qdisc delete dev {Device} clsact");
        Wait.Until("the loss is noticed", () => !Answers.Holds(Attached));
        Attach();
        AssertAnsweredInKernel();

        using var kept = DescriptorChannel.Duplicate(Answers.LinkOf(Attached));
        using var socket = Connect(Gateway6);
        Answers.Detach(Attached);
        var before = Answers.Counts.Answered;
        Exchange(socket, Query("web", 28));
        Assert.Equal(before, Answers.Counts.Answered);
    }

    private void AssertAnsweredInKernel()
    {
        foreach (var (gateway, query) in new[] { (Gateway4, Query("web", 1, opt: Opt(1232))), (Gateway6, Query("web", 28)) })
        {
            using var socket = Connect(gateway);
            Answers.Clear();
            var before = Answers.Counts.Answered;
            Assert.Equal(Exchange(socket, query), Exchange(socket, query));
            Assert.Equal(before + 1, Answers.Counts.Answered);
        }
    }
}
