using System.Text.Json.Nodes;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace OverlayNet.RuntimeTests.Conformance;

/// <summary>After an upgrade, podman runs the new plugin while the daemon of the previous release is still running.</summary>
public sealed class OlderDaemonTests
{
    private const string Network = """
        {"id":"n","name":"app","vni":4096,"subnet4":"10.10.0.0/24","gateway4":"10.10.0.1","gatewayMac":"02:00:00:00:00:01"}
        """;

    [Fact]
    public async Task The_netavark_plugin_falls_back_to_the_requests_of_the_previous_release()
    {
        var socket = Path.Combine(Path.GetTempPath(), $"overlaynet-test-{Guid.NewGuid():N}.sock");
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.ConfigureKestrel(kestrel => kestrel.ListenUnixSocket(socket));
        await using var daemon = builder.Build();
        JsonNode? attach = null;
        daemon.Run(async context =>
        {
            attach = context.Request.Path == "/v1/attach" ? await JsonNode.ParseAsync(context.Request.Body) : null;
            (context.Response.StatusCode, var body) = context.Request.Path.Value switch
            {
                "/v1/networks/app" => (200, Network),
                "/v1/attach" when attach!["container"] is not null => (400, """{"code":"unknown-field","message":"container"}"""),
                "/v1/attach" => (200, $$"""
                    {"network":{{Network}},"endpoint":{"id":"e","name":"my-web","nodeId":"a","networkId":"n","mac":"0a:00:00:00:00:01"} }
                    """),
                _ => (404, """{"code":"unknown-route","message":"no such route"}"""),
            };
            await context.Response.WriteAsync(body);
        });
        await daemon.StartAsync();

        Assert.Contains("10.10.0.0/24", NetavarkWorkload.Plugin(socket, """{"name":"app"}""", "create").Succeeded().Output,
            StringComparison.Ordinal);
        Assert.Contains("is not internal", NetavarkWorkload.Plugin(socket, """{"name":"app","internal":true}""", "create").Output,
            StringComparison.Ordinal);
        var setup = NetavarkWorkload.Plugin(socket, """
            {"container_id":"752947ff91f961eb","container_name":"My_Web","network":{"name":"app"},"network_options":{"aliases":["db"]},
             "port_mappings":[{"host_port":8080,"container_port":80}]}
            """, "setup", "/run/netns/x").Succeeded();
        Assert.Equal(("my-web", "db"), ((string?)attach!["name"], (string?)attach["aliases"]![0]));
        Assert.Contains("8080:80 is not published", setup.Error, StringComparison.Ordinal);
        await daemon.StopAsync();
    }
}
