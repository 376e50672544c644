using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;
using OverlayNet.UnitTests.Tools.Files;

namespace OverlayNet.UnitTests.Tools.Import;

/// <summary>Runs <c>overlaynet import</c> on files in a directory of its own, and applies the result to a real registry.</summary>
public abstract class ImportFixture : IAsyncLifetime
{
    private RegistryFixture _fixture = null!;
    private FakeDaemon _daemon = null!;

    protected ClusterRegistry Registry { get; private set; } = null!;

    /// <summary>Whether the import can read <see cref="Registry"/>.</summary>
    protected bool IsOnline { get; set; } = true;

    /// <summary>What each node's Docker has. The import runs on n1.</summary>
    protected ProjectHost[] Hosts { get; } = [new() { Node = "n1", DockerId = "1" }, new() { Node = "n2", DockerId = "2" }];

    /// <summary>Beyond those of release 0.2.</summary>
    protected virtual string[] Features => [];

    public async ValueTask InitializeAsync()
    {
        (_fixture, _daemon) = (await RegistryFixture.StartAsync(nodes: 0), await FakeDaemon.Start());
        foreach (var number in (int[])[1, 2])
        {
            await _fixture.Registry.Nodes.RegisterAsync(RegistryFixture.Node(number) with
            {
                Features = [NodeTunnel.Feature, NewCapabilities.VipSettingsFeature, .. Features],
                Tunnel = new NodeTunnel { Active = new(1, Convert.ToBase64String(new byte[32]), 7374) },
            });
        }
        ResetRegistry();
    }

    public async ValueTask DisposeAsync()
    {
        await _daemon.DisposeAsync();
        await _fixture.DisposeAsync();
    }

    protected void ResetRegistry() => Registry = _fixture.Registry.Copy();

    protected string PathOf(string name) => _fixture.Directory.File(name);

    protected string Write(string name, string text)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(PathOf(name))!);
        File.WriteAllText(PathOf(name), text);
        return PathOf(name);
    }

    protected Task<(int Code, string Output, string Error)> TryImport(params string[] arguments)
    {
        _daemon.On("GET /v1/snapshot", JsonSerializer.Serialize(Registry.Current.ToContract(), OverlayNetJson.Default.RegistrySnapshot));
        _daemon.On("GET /v1/status", $$"""{"daemon":"running","nodeId":"{{RegistryFixture.Node(1).Id}}","version":"1"}""");
        _daemon.On("POST /v1/compose/find", JsonSerializer.Serialize([.. Hosts], OverlayNetJson.Default.ListProjectHost));
        return Cli.Run(["--socket", IsOnline ? _daemon.Socket : PathOf("absent.sock"), "import", .. arguments]);
    }

    protected async Task<(string Output, string Notes)> Import(params string[] arguments)
    {
        var (code, output, error) = await TryImport(arguments);
        Assert.True(code == 0, error);
        return (output, error);
    }

    protected async Task AssertRefused(string reason, params string[] arguments)
    {
        var (code, output, error) = await TryImport(arguments);
        Assert.Equal((2, ""), (code, output));
        Assert.Contains(reason, error, StringComparison.Ordinal);
    }

    /// <summary>With <c>--prune</c> if the file has a name.</summary>
    protected Task<ApplyReport> TryApply(string text)
    {
        var file = ClusterFileTests.Read(text);
        Assert.True(file.Problems.Count == 0, $"{string.Join('\n', file.Problems)}\n{text}");
        var request = new ApplyRequest
        {
            Set = file.Set,
            Merge = file.Merged,
            Prune = file.Set is not null,
            Objects = [.. file.Objects.Select(item => item.Wanted)]
        };
        return ClusterFileApplier.RunAsync(Registry, request, "test", (_, _) => { }, CancellationToken.None);
    }

    protected async Task<ApplyReport> Apply(string text)
    {
        var report = await TryApply(text);
        Assert.True(report.Problems.Count == 0, $"{string.Join('\n', report.Problems.Select(problem => problem.Error))}\n{text}");
        Assert.Null(report.Stopped);
        return report;
    }

    /// <summary>Each service as <c>NETWORK/NAME ALIASES PORTS</c>, sorted.</summary>
    protected IEnumerable<string> Services() => Registry.Current.Services.Values
        .Select(service => string.Join(' ',
            [$"{Registry.Current.Networks[service.NetworkId].Name}/{service.Name}", .. service.Aliases,
                .. service.Ports.Select(port => port.Spec())]))
        .Order(StringComparer.Ordinal);
}
