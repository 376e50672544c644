using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Import;
using OverlayNet.Tools.Import.Consul;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Import.Swarm;

namespace OverlayNet.UnitTests.Tools.Import;

/// <summary>Consul's service definitions, and what Docker's API says of a swarm.</summary>
public sealed class ConsulAndSwarmImportTests
{
    private const string Expected =
        """
        networks:
          from-consul: {}
        services:
          api-v1-team-blue:
            network: from-consul
            ports: [8080]
            backends: ["192.0.2.31:8080,id=api-1"]
            health: http:/ready
            health-interval: 5s
            health-timeout: 2s
            health-failures: 2
            health-successes: 1
            health-options: ["header=X-A: 1", "status=200-399,429"]
            labels: {consul.service: api, consul.tags: "v1,team=blue"}
          api:
            network: from-consul
            ports: [8080]
            backends: ["192.0.2.32:8080,weight=3,id=api"]
            labels: {consul.service: api}

        """;

    [Fact]
    public void Definitions_in_HCL_become_a_service_for_each_set_of_tags() => Assert.Equal(Expected, Consul(
        """
        # two instances
        datacenter = "dc1"
        service {
          name = "api"
          id   = "api-1" // of the first
          address = "192.0.2.31"
          port = 8080
          tags = ["v1", "team=blue"]
          check {
            http = "http://192.0.2.31:8080/ready"
            header { X-A = ["1"] }
            interval = "5s", timeout = "2s"
            failures_before_critical = 2
          }
        }
        /* and the second */
        service "api" {
          address = "192.0.2.32"
          port = 8080
          weights { passing = 3 }
        }
        """));

    [Fact]
    public void Definitions_in_JSON_say_the_same() => Assert.Equal(Expected, Consul(
        """
        {"services": [
          {"Name": "api", "ID": "api-1", "Address": "192.0.2.31", "Port": 8080, "Tags": ["v1", "team=blue"],
           "Checks": [{"HTTP": "http://192.0.2.31:8080/ready", "Header": {"X-A": ["1"]}, "Interval": "5s", "Timeout": "2s",
               "FailuresBeforeCritical": 2}]},
          {"name": "api", "address": "192.0.2.32", "port": 8080, "weights": {"passing": 3, "warning": 1}},
        ]}
        """));

    [Fact]
    public void A_text_over_several_lines_and_what_never_ends()
    {
        var problems = new List<Problem>();
        var tree = HclTree.Read("x.hcl", "a = <<-END\n    one\n      two\n    END\nb = \"\\u0041\\n\"\n", problems)!;
        Assert.Equal(("one\n  two", "A\n"), (tree.Text("a"), tree.Text("b")));
        Assert.Null(HclTree.Read("x.hcl", "service {\n  name = \"a\n}", problems));
        Assert.Equal(2, Assert.Single(problems).Place.Line);
    }

    [Fact]
    public void A_service_without_an_address_needs_its_host()
    {
        var import = new Imported();
        var consul = new ConsulImport(import, "app");
        consul.Read(HclTree.Read("x.hcl", "service { name = \"web\" port = 80 }", [])!, null);
        consul.Finish();

        Assert.Contains("--address", Assert.Single(import.Notes).Remedy, StringComparison.Ordinal);
        Assert.Equal("services:\n  web:\n    network: app\n    ports: [80]\n    labels: {consul.service: web}\n",
            KeepalivedImportTests.Written(import));
    }

    [Fact]
    public void A_swarm_becomes_networks_and_services()
    {
        var import = new Imported();
        var problems = new List<Problem>();
        var swarm = new SwarmImport(import, problems);
        swarm.Read(JsonTree.Read("networks", """
            [{"Name": "bridge", "Id": "b", "Driver": "bridge", "IPAM": {"Config": []}},
             {"Name": "ingress", "Id": "i", "Driver": "overlay", "Ingress": true, "IPAM": {"Config": [{"Subnet": "10.0.0.0/24"}]}},
             {"Name": "shop_app", "Id": "n1", "Driver": "overlay", "Internal": false, "Ingress": false,
                 "IPAM": {"Config": [{"Subnet": "10.0.1.0/24", "Gateway": "10.0.1.1"}]},
              "Options": {"com.docker.network.driver.overlay.vxlanid_list": "4097", "encrypted": ""},
                  "Labels": {"com.docker.stack.namespace": "shop", "a": "b"}}]
            """, problems)[0]);
        swarm.Read(JsonTree.Read("services", """
            [{"ID": "s1", "Spec": {"Name": "shop_web", "Labels": {"com.docker.stack.image": "nginx", "tier": "front"},
                "Mode": {"Replicated": {"Replicas": 2}},
              "TaskTemplate": {"ContainerSpec": {"Image": "nginx",
                  "Healthcheck": {"Test": ["CMD-SHELL", "wget -q http://127.0.0.1:80/ || exit 1"], "Interval": 5000000000, "Retries": 2}},
                               "Networks": [{"Target": "n1", "Aliases": ["web"]}]},
              "EndpointSpec": {"Mode": "vip",
                  "Ports": [{"Protocol": "tcp", "TargetPort": 80, "PublishedPort": 8080, "PublishMode": "ingress"}]}}}]
            """, problems)[0]);
        Conversion.Run(swarm.Finish(null, isClusterKnown: false, forOverride: false), new ExistingCluster(null), import, problems);

        Assert.Empty(problems);
        Assert.Equal(
            """
            networks:
              shop-app:
                subnet: 10.0.1.0/24
                gateway: 10.0.1.1
                encrypted: true
                labels: {a: b, overlaynet.imported-from: shop_app}
            services:
              shop_web:
                network: shop-app
                ports: ["8080:80"]
                all-ports: true
                aliases: [web]
                labels: {tier: front}

            """, KeepalivedImportTests.Written(import));
        Assert.Equal(3, import.Notes.Count);
    }

    private static string Consul(string text)
    {
        var (import, problems) = (new Imported(), new List<Problem>());
        var consul = new ConsulImport(import, null);
        consul.Read((MapNode)(text.StartsWith('{') ? JsonTree.Read("x.json", text, problems)[0] : HclTree.Read("x.hcl", text, problems)!),
            null);
        consul.Finish();
        Assert.Empty(problems);
        return KeepalivedImportTests.Written(import);
    }
}
