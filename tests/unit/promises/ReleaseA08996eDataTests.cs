using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.TestHarness.Compatibility;

namespace OverlayNet.UnitTests.Promises;

/// <summary>The common tests, and those of the files and objects that a08996e was the first to store.</summary>
public sealed class ReleaseA08996eDataTests() : ReleasedDataTests(Releases.OfA08996e)
{
    private const string ManagerId = "7cab2eb27e93", WorkerId = "59ff174acdeb";

    protected override string[] JournalAddresses =>
        ["192.0.2.100/24", "fe80::200:5eff:fe00:233/64", "2001:db8:2::100/64", "192.0.2.101/24", "192.0.2.102/24"];

    protected override string[] WithoutLease => ["8d3710aa7e9e"];

    [Theory]
    [InlineData("service/8a3373562fc1", "\"weight\":5", "\"weight\":6", "service 8a3373562fc1/backends/1/weight: 6 instead of 5")]
    [InlineData("service/8a3373562fc1", "db.example", "dc.example", "service 8a3373562fc1/backends/2/host: \"dc.example.com\"")]
    [InlineData("endpoint/834ff6e7c7b900bc", "websecure", "websecura", "consul api/api-1/Tags/1: \"web,websecura\"")]
    [InlineData("endpoint/834ff6e7c7b900bc", "X-A: b", "X-A: c", "endpoint 834ff6e7c7b900bc/furtherServices/0/health/headers/0: ")]
    [InlineData("network/7023b6f92254", "\"encrypted\":true", "\"encrypted\":false", "network 7023b6f92254/encrypted: ")]
    [InlineData("peer/152d1336-d7b4-4d63-a43f-7d75d290b572", "\"manage\"", "\"read\"", "peer dc2/allow: \"read\" instead of \"manage\"")]
    [InlineData("service/66d040b4f23c", "[\"dc2\"]", "[]", "service 66d040b4f23c/peering/exportedTo: [] instead of [\"dc2\"]")]
    [InlineData("service/27124c43969b", "\"imported\":true", "\"imported\":false", "service 27124c43969b/peering/imported: false")]
    [InlineData("service/7fe2dbd8c989", "\"shop\"", "\"shoq\"", "service 7fe2dbd8c989/labels/overlaynet.set: \"shoq\"")]
    [InlineData("vip/8d3710aa7e9e", "\"example\"", "\"exampla\"", "vip 8d3710aa7e9e/authPass: \"exampla\"")]
    [InlineData("vip/8d3710aa7e9e", "254,table=7", "254,table=8", "vip 8d3710aa7e9e/routes/0: ")]
    public async Task A_changed_value_in_the_database_is_noticed(string key, string text, string replacement, string difference) =>
        Assert.Contains(await DifferencesAfterChange(key, text, replacement),
            found => found.StartsWith(difference, StringComparison.Ordinal));

    [Fact]
    public void A_changed_value_in_a_snapshot_is_noticed()
    {
        Data.Replace("worker/snapshot.json", "\"weight\":5", "\"weight\":6");

        Assert.Equal(["service 8a3373562fc1/backends/1/weight: 6 instead of 5"], SnapshotDifferences("worker"));
    }

    [Theory]
    [InlineData("manager", ManagerId)]
    [InlineData("worker", WorkerId)]
    public void A_node_keeps_the_tunnel_key_that_the_registry_has_of_it(string state, string nodeId)
    {
        var stored = JsonNode.Parse(File.ReadAllText(Data.File($"{state}/tunnel.json")))!;

        var keys = TunnelKeysOf(state, nodeId);

        Assert.Equal(RegisteredKey(nodeId), keys.Published().Active);
        Assert.Equal(((string)stored["active"]!["privateKey"]!, (long)stored["sinceUnixMs"]!),
            (keys.Current.Active.PrivateKey, keys.Current.SinceUnixMs));
    }

    [Fact]
    public void A_changed_tunnel_key_is_noticed()
    {
        Data.Replace("worker/tunnel.json", "\"generation\":2", "\"generation\":4");

        Assert.Equal(RegisteredKey(WorkerId) with { Generation = 4 }, TunnelKeysOf("worker", WorkerId).Published().Active);
    }

    [Theory]
    [InlineData("manager")]
    [InlineData("worker")]
    public void A_session_continues_only_in_the_directory_that_it_names(string state)
    {
        var file = $"{state}/identity/session.json";
        OwnSession Session() => new(Data.File(state), TimeProvider.System, NullLogger.Instance);
        Assert.Equal((1L, false, false), (Session().Claim.Number, Session().IsCopy, Session().IsProven));

        var directory = (string)JsonNode.Parse(File.ReadAllText(Data.File(file)))!["place"]!;
        Data.Replace(file, directory, DirectoryIdentity.Of(Data.File(state)));
        Assert.True(Session().IsProven);

        Data.Replace(file, "\"copy\":false", "\"copy\":true");
        Assert.True(Session().IsCopy);
    }

    // Without a readable settings.json, no configuration counts as changed.
    [Theory]
    [InlineData("node2", "192.0.2.2", null)]
    [InlineData("renamed", "192.0.2.2", "node.name is renamed")]
    [InlineData("node2", "192.0.2.22", "node.address is 192.0.2.22")]
    public void A_configuration_is_compared_with_the_stored_settings(string name, string address, string? change) =>
        Assert.Equal(change, PendingChange(name, address));

    [Fact]
    public void A_changed_stored_setting_is_noticed()
    {
        Data.Replace("worker/identity/settings.json", "node2", "renamed");

        Assert.Null(PendingChange("renamed", "192.0.2.2"));
    }

    private string? PendingChange(string name, string address)
    {
        using var identity = NodeIdentity.Load(Data.File("worker"))!;
        return new OwnPlace(Data.File("worker"), name, IPAddress.Parse(address), TimeProvider.System).Unmet(identity.Membership);
    }

    private TunnelKeys TunnelKeysOf(string state, string nodeId) =>
        new(new DaemonOptions { State = Data.File(state) }, nodeId, userspace: true, Data.StoredAt);

    private TunnelKey RegisteredKey(string nodeId) =>
        Data.Expected["manager"]!["node"]![nodeId]!["tunnel"]!["active"].Deserialize<TunnelKey>(JsonSerializerOptions.Web)!;
}
