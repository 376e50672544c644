using System.Text.Json;
using OverlayNet.Daemon.Runtimes.Cni;

namespace OverlayNet.UnitTests.Daemon.Runtimes;

public sealed class CniOptionsTests
{
    private static JsonElement Config(string more) =>
        JsonDocument.Parse($"{{'cniVersion':'1.1.0','name':'app','type':'overlaynet',{more}}}".Replace('\'', '"')).RootElement;

    [Theory]
    [InlineData("'servce':'web'", null, "servce")]
    [InlineData("'capabilities':{'bandwidth':true}", null, "capabilities.bandwidth")]
    [InlineData("'runtimeConfig':{'ipRanges':[[]]}", null, "runtimeConfig.ipRanges")]
    [InlineData("'dns':{'nameservers':['192.0.2.53']}", null, "192.0.2.53")]
    [InlineData("'ipMasq':false", null, "ipMasq")]
    [InlineData("'ipam':{}", "OVERLAYNET_WEIGHT=2", "OVERLAYNET_WEIGHT=2")]
    public void What_would_have_no_effect_is_refused_by_ADD_only(string more, string? arguments, string named)
    {
        var failure = Assert.Throws<CniException>(() => CniOptions.RefuseUnsupported(Config(more), arguments));

        Assert.Equal(CniErrorCode.UnsupportedField, failure.Code);
        Assert.Contains(named, failure.Message, StringComparison.Ordinal);
        Assert.Equal("app", CniConfig.Parse(Config(more), arguments).Network);
    }

    [Fact]
    public void What_runtimes_add_by_themselves_is_accepted() => Assert.Null(Record.Exception(() => CniOptions.RefuseUnsupported(
        Config("'dns':{},'ipam':{},'cni.dev/x':1,'args':{'podman_labels':{}},'capabilities':{'portMappings':true,'bandwidth':false}"),
        "IgnoreUnknown=1;K8S_POD_NAME=a")));

    [Fact]
    public void Ports_are_read_in_the_spellings_of_podman_and_containerd() => Assert.Equal(["8080:80", "127.0.0.1:53:53/udp"],
        CniOptions.Ports(Config("'runtimeConfig':{'portMappings':[{'hostPort':8080,'containerPort':80,'protocol':'tcp'}," +
            "{'HostPort':53,'ContainerPort':53,'Protocol':'UDP','HostIP':'127.0.0.1'}]}")).Select(ports => ports.ToString()));

    [Theory]
    [InlineData("[{'containerPort':80}]")]
    [InlineData("[{'hostPort':80,'containerPort':80,'protocol':'sctp'}]")]
    [InlineData("[7]")]
    [InlineData("{}")]
    public void A_malformed_port_is_refused(string mappings) => Assert.Equal(CniErrorCode.InvalidConfig,
        Assert.Throws<CniException>(() => CniOptions.Ports(Config($"'runtimeConfig':{{'portMappings':{mappings}}}"))).Code);
}
