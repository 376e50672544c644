using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Dns;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Managers;

/// <summary>What a manager makes of the answers to an external backend's name.</summary>
public sealed class BackendNamesTests : IAsyncLifetime
{
    private const string Host = "db.example.com";
    private readonly List<(string Action, string Message)> _events = [];
    private RegistryFixture _fixture = null!;
    private BackendNames _names = null!;
    private string[] _answer = [];
    private Rcode _rcode = Rcode.NoError;

    public async ValueTask InitializeAsync()
    {
        _fixture = await RegistryFixture.StartAsync();
        await _fixture.NetworkAsync(subnet: "10.1.0.0/16");
        await _fixture.Registry.Services.CreateAsync(
            new ServiceCreateRequest { Name = "db", Network = "net", Backends = [$"{Host}:5432"] });
        _names = new BackendNames(_fixture.Registry, RegistryFixture.Node(1).Id, (name, type) => Task.FromResult(Explain(name, type)),
            (_, action, _, message, _) => _events.Add((action, message)), _fixture.Time);
    }

    public async ValueTask DisposeAsync() => await _fixture.DisposeAsync();

    [Fact]
    public async Task The_last_good_answer_stays_while_there_is_none()
    {
        Assert.Equal(["192.0.2.31", "192.0.2.32"], await Follow("192.0.2.32", "192.0.2.31"));
        _rcode = Rcode.ServFail;
        Assert.Equal(["192.0.2.31", "192.0.2.32"], await Follow());
        _rcode = Rcode.NxDomain;
        Assert.Equal(["192.0.2.31", "192.0.2.32"], await Follow());
        _rcode = Rcode.NoError;
        Assert.Equal(["192.0.2.33"], await Follow("192.0.2.33"));
        Assert.Equal(["backend-problem", "backend-problem", "backend-found"], _events.Select(entry => entry.Action));
    }

    [Fact]
    public async Task Addresses_that_are_no_machine_outside_are_left_out_and_said_once()
    {
        Assert.Equal(["192.0.2.31"], await Follow("127.0.0.1", "10.1.0.9", "192.0.2.31"));
        Assert.Equal(["192.0.2.31"], await Follow("127.0.0.1", "10.1.0.9", "192.0.2.31"));
        Assert.Empty(await Follow("127.0.0.1"));
        Assert.Equal(2, _events.Count);
        Assert.Contains("127.0.0.1: a loopback address cannot", _events[0].Message, StringComparison.Ordinal);
        Assert.Contains("10.1.0.9: the address is inside overlay network 'net'", _events[0].Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_family_that_the_network_has_not_is_left_out() =>
        Assert.Equal(["192.0.2.31"], await Follow("2001:db8::31", "192.0.2.31"));

    private async Task<IEnumerable<string>> Follow(params string[] answer)
    {
        _answer = answer;
        await _names.FollowAsync(_fixture.Registry.Current, Host, CancellationToken.None);
        return _fixture.Registry.Current.Externals.Select(server => (server.Address4 ?? server.Address6)!.ToString())
            .Order(StringComparer.Ordinal);
    }

    private DnsExplanation Explain(string name, string type) => new()
    {
        Name = name,
        Type = type,
        Source = IPAddress.Loopback,
        Networks = [],
        Rcode = _rcode,
        Rule = "",
        Origin = "upstream",
        Revision = 0,
        Synced = true,
        Answers = [.. _answer.Where(address => address.Contains(':', StringComparison.Ordinal) == (type == "AAAA"))
            .Select(address => new DnsRecord(name, type, 60, address))],
    };
}
