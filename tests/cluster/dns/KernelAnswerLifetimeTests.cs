using System.Net;
using System.Net.Sockets;
using OverlayNet.Dns;
using OverlayNet.Dns.InKernel;
using OverlayNet.Kernel;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.KernelDns;

namespace OverlayNet.ClusterTests.Dns;

/// <summary>When answers enter the kernel, and when they leave it.</summary>
public sealed class KernelAnswerLifetimeTests : KernelAnswersNetwork
{
    [Fact]
    public void One_query_teaches_the_kernel_the_empty_answer_of_the_other_family_until_the_name_changes()
    {
        Exchange(Connect(Gateway4), Query("v4only", 1));
        foreach (var (gateway, name, opt) in new[] { (Gateway4, "v4only", null), (Gateway6, "v4only.any-net.overlay.internal", Opt(1232)) })
        {
            using var socket = Connect(gateway);
            var before = Answers.Counts.Answered;
            var answer = Exchange(socket, Query(name, 28, opt: opt));
            Assert.Equal(before + 1, Answers.Counts.Answered);
            // NOERROR, one question, no answer, the SOA record, and OPT as asked.
            Assert.Equal($"80000100000001000{(opt is null ? 0 : 1)}", Convert.ToHexString(answer[3..12]));
        }

        var changed = new DnsService { Name = "v4only", VipV6 = Gateway6 };
        Server.Apply(Config(Gateway4, 2) with { Networks = [Network(Gateway4) with { Services = [changed] }] });
        Assert.Equal(Gateway6.GetAddressBytes(), Exchange(Connect(Gateway4), Query("v4only.any-net.overlay.internal", 28))[^16..]);
    }

    [Fact]
    public void A_change_is_answered_as_soon_as_it_is_applied()
    {
        using var socket = Connect(Gateway4);
        using var end = new CancellationTokenSource();
        var strange = new List<string>();
        // Names that come and go share the kernel's memory with names that stay: none may be given another's address.
        var load = new Thread(() =>
        {
            using var other = Connect(Gateway4);
            while (!end.IsCancellationRequested)
            {
                Exchange(other, Query("web.front", 1));
                foreach (var (name, type, address) in new[] { ("lone", 1, "10.66.0.50"), ("v4only.front", 1, "10.66.9.8"),
                    ("web", 28, "fd66::99"), ("lone.front", 28, "fd66::50") })
                {
                    var answer = Exchange(other, Query(name, (ushort)type));
                    var octets = IPAddress.Parse(address).GetAddressBytes();
                    if (!answer.AsSpan(answer.Length - octets.Length).SequenceEqual(octets))
                        strange.Add($"{name}: {Convert.ToHexString(answer)}");
                }
            }
        });
        load.Start();
        for (var i = 0; i < 2000; i++)
        {
            var vip = new IPAddress([10, 66, (byte)(i >> 8), (byte)i]);
            Server.Apply(Config(vip, i + 1));
            Assert.Equal(vip.GetAddressBytes(), Exchange(socket, Query("web.front", 1))[^4..]);
            Assert.Equal(vip.GetAddressBytes(), Exchange(socket, Query("web", 1))[^4..]);
        }

        end.Cancel();
        load.Join();
        Assert.Empty(strange);
        Assert.True(Answers.Counts.Answered > 0);
        // A name that goes is gone.
        Server.Apply(Config(Gateway4, 3000) with { Networks = [Network(Gateway4) with { Services = [] }] });
        Assert.Equal(3, Exchange(socket, Query("web", 1))[3] & 15);
    }

    [Theory]
    [InlineData("10.66.0.2")]
    [InlineData("fd66::2")]
    public void A_client_on_two_networks_has_answers_of_its_own_that_follow_both(string address)
    {
        var client = IPAddress.Parse(address);
        using var socket = Connect(client.AddressFamily == AddressFamily.InterNetwork ? Gateway4 : Gateway6);
        var plain = Config(IPAddress.Parse("10.66.9.9"), 1);
        var both = plain with { Sources = [new DnsSource("n1", client, ["n2", "n1"], HasFixedOrder: true)] };
        var hidden = both with
        {
            Networks = [both.Networks[0], both.Networks[1] with { Services = [new DnsService { Name = "web", VipV4 = Plain4 }] }],
        };

        Server.Apply(both);
        Assert.Equal(["10.66.9.9", $"{Gateway4}", $"{Gateway4}"], ((string[])["web", "store", "store.back"]).Select(FromKernel));
        Server.Apply(hidden);
        Assert.Equal($"{Plain4}", FromKernel("web"));
        Assert.Equal(3, Exchange(socket, Query("store", 1))[3] & 15);
        Server.Apply(hidden with { Sources = [] });
        Assert.Equal("10.66.9.9", FromKernel("web"));

        // What the client on both networks has asked is not given to a neighbour that is on one.
        Server.Apply(both);
        FromKernel("store");
        using var netns = NamedNamespaces.OpenPinned(ClientNetns);
        Shell.Run($"ip -n {ClientNetns} address add 10.66.0.4/24 dev eth0");
        using var neighbour = netns.Run(() => new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp));
        neighbour.Bind(IPEndPoint.Parse("10.66.0.4:0"));
        neighbour.Connect(Gateway4, Port);
        Assert.Equal(3, Exchange(neighbour, Query("store", 1))[3] & 15);

        string FromKernel(string name)
        {
            var first = Exchange(socket, Query(name, 1));
            var before = Answers.Counts.Answered;
            Assert.Equal(first, Exchange(socket, Query(name, 1)));
            Assert.Equal(before + 1, Answers.Counts.Answered);
            return new IPAddress(first[^4..]).ToString();
        }
    }

    [Fact]
    public void Answers_go_on_without_the_daemon_and_its_successor_takes_over()
    {
        using var socket = Connect(Gateway4);
        Exchange(socket, Query("web", 1));
        using var kept = Answers.LinkOf(Attached);
        var channel = DescriptorChannel.Duplicate(kept);
        Server.Dispose();
        Answers.Dispose();
        Assert.Equal(new byte[] { 10, 66, 9, 9 }, Exchange(socket, Query("web", 1))[^4..]);
        // What the kernel has no answer for waits for the successor.
        using var waiting = Connect(Gateway4);
        Assert.Null(TryExchange(waiting, Query("db", 1), 300));

        Answers = new KernelAnswers(queriesPerSecond: 0);
        Server = Start(Answers, Gateway4);
        Server.Apply(Config(IPAddress.Parse("10.66.7.7"), 9));
        waiting.ReceiveTimeout = TimeoutMs;
        Assert.NotEqual(0, waiting.Receive(new byte[512]));
        Assert.Equal(new byte[] { 10, 66, 9, 9 }, Exchange(socket, Query("web", 1))[^4..]);
        Assert.False(Attach(channel));
        Assert.Equal(new byte[] { 10, 66, 7, 7 }, Exchange(socket, Query("web", 1))[^4..]);
        Assert.Equal(new byte[] { 10, 66, 7, 7 }, Exchange(socket, Query("web", 1))[^4..]);
        Assert.Equal(1, Answers.Counts.Answered);
    }

    [Fact]
    public void A_detached_program_is_attached_again_and_one_that_is_not_wanted_is_gone()
    {
        using var socket = Connect(Gateway4);
        Exchange(socket, Query("web", 1));
        Assert.True(Answers.Holds(Attached));
        Shell.Run($"ip -n {NetworkNetns} link delete {Device}");
        Assert.False(Answers.Holds(Attached));
        Shell.Run($"ip -n {NetworkNetns} link add {Device} type bridge");
        Shell.Run($"ip -n {NetworkNetns} address add {Gateway4}/24 dev {Device}");
        Shell.Run($"ip -n {NetworkNetns} link set {Device} up");
        Shell.Run($"ip -n {NetworkNetns} link set p0 master {Device}");
        Assert.True(Attach());
        var before = Answers.Counts.Answered;
        Exchange(socket, Query("web", 1));
        Assert.Equal(before + 1, Answers.Counts.Answered);

        Assert.True(Answers.Detach(Attached));
        Assert.False(Answers.Holds(Attached));
        Exchange(socket, Query("web", 1));
        Assert.Equal(before + 1, Answers.Counts.Answered);
        Assert.Equal(0, Answers.Counts.Devices);
    }

    [Fact]
    public void More_names_than_there_is_room_for_are_answered_all_the_same()
    {
        var services = Enumerable.Range(0, AnswerMaps.MaxAnswers / 4 + 500).Select(
            i => new DnsService { Name = "s" + i, VipV4 = new IPAddress([10, (byte)(i >> 16), (byte)(i >> 8), (byte)i]) }).ToArray();
        Server.Apply(Config(Gateway4, 1) with { Networks = [Network(Gateway4) with { Services = services }] });
        using var socket = Connect(Gateway4);
        for (var i = 0; i < services.Length; i++)
            Assert.Equal(services[i].VipV4!.GetAddressBytes(), Exchange(socket, Query("s" + i, 1))[^4..]);
        Assert.InRange(Answers.Counts.Names, 1, AnswerMaps.MaxAnswers);
    }

    [Fact]
    public void Answers_stay_when_other_networks_and_their_clients_come_and_go_but_not_when_their_own_is_renamed()
    {
        using var socket = Connect(Gateway4);
        Exchange(socket, Query("web.front", 1));
        var config = Server.Config;

        Server.Apply(config with { Sources = [new DnsSource("n1", Plain4, ["n2", "n1"], HasFixedOrder: true)] });
        Server.Apply(config with { Networks = [config.Networks[0]] });
        Server.Apply(config);
        Exchange(socket, Query("web.front", 1));
        Assert.Equal(1, Answers.Counts.Answered);

        Server.Apply(config with { Networks = [config.Networks[0] with { Name = "renamed" }] });
        Assert.Equal(0, Answers.Counts.Names);
    }

    [Theory]
    [InlineData("web-1.web")]
    [InlineData("web-1.web.any-net.overlay.internal")]
    [InlineData("web-1.web.front.any-net.overlay.internal")]
    [InlineData("web-1.web.front.overlay.internal.any-net.overlay.internal")]
    [InlineData("web-1.web.front.dc1.overlay.internal.any-net.overlay.internal")]
    public void Every_form_of_a_name_leaves_the_kernel_with_the_name(string name)
    {
        using var socket = Connect(Gateway4);
        Exchange(socket, Query(name, 1));
        Assert.Equal([10, 66, 0, 11], Exchange(socket, Query(name, 1))[^4..]);
        Assert.Equal(1, Answers.Counts.Answered);

        var config = Config(Gateway4, 2);
        Server.Apply(config with { Networks = [config.Networks[0] with { Services = [] }, config.Networks[1]] });

        Assert.Equal(0, Answers.Counts.Names);
    }
}
