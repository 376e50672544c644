using OverlayNet.UnitTests.Daemon.Api;

namespace OverlayNet.UnitTests.Tools.Files;

/// <summary><c>apply</c> does not read subfolders, and <c>--prune</c> does not remove what their files describe.</summary>
public sealed class SubfolderTests : IAsyncLifetime
{
    private const string Web = "services:\n  web: {network: app}\n";
    private ApiFixture _api = null!;

    private string Folder => _api.Directory.File("cluster");

    private bool HasWeb => _api.Registry.Current.Services.Values.Any(service => service.Name == "web");

    /// <summary>Applies a network and the service web, then deletes the service's file.</summary>
    public async ValueTask InitializeAsync()
    {
        _api = await ApiFixture.StartAsync();
        Write("main.yaml", "name: shop\nnetworks:\n  app: {}\n");
        var file = Write("web.yaml", Web);
        Assert.Equal(0, (await ApplyAsync()).Code);
        File.Delete(file);
    }

    public async ValueTask DisposeAsync() => await _api.DisposeAsync();

    [Theory]
    [InlineData("edge/web.yaml", Web)]
    [InlineData("edge/a/b/web.yml", "name: shop\n" + Web)]
    [InlineData("edge/web.json", """{"services":[{"name":"web","network":"app"}]}""")]
    [InlineData("edge/mistake.yaml", "services:\n  web: {network: app, prot: 80}\n")]
    [InlineData("edge/malformed.yaml", "services:\n  web: {network: app\n")]
    public async Task Prune_is_refused_when_a_subfolder_describes_what_it_would_remove(string name, string text)
    {
        var file = Write(name, text);
        Write("new.yaml", "networks:\n  new: {}\n");
        var revision = _api.Registry.Current.Revision;

        foreach (var (code, _, error) in new[] { await ApplyAsync("--prune"), await ApplyAsync("--prune", "--dry-run") })
        {
            Assert.Equal(2, code);
            Assert.Contains($"{file}: --prune would remove service 'web'", error, StringComparison.Ordinal);
            Assert.Contains($"add -f {Path.GetDirectoryName(file)};", error, StringComparison.Ordinal);
        }

        Assert.Equal(revision, _api.Registry.Current.Revision);
    }

    [Theory]
    [InlineData(".git/web.yaml", Web)]
    [InlineData("..data/web.yaml", Web)]
    [InlineData("main.yaml~", Web)]
    [InlineData("main.yaml.orig", Web)]
    [InlineData("retired.yaml", "# Nothing is left.\n")]
    [InlineData("docs/web.md", "An example\n```\n" + Web + "```\n")]
    [InlineData("staging/web.yaml", "name: staging\n" + Web)]
    [InlineData("kubernetes/web.yaml", "kind: Service\nmetadata: {name: web}\n")]
    [InlineData("compose/db.yaml", "services:\n  db: {image: postgres}\n")]
    public async Task Unrelated_subfolders_do_not_stop_a_removal(string name, string text)
    {
        Write(name, text);

        var (code, _, error) = await ApplyAsync("--prune");

        Assert.Equal((0, "", false), (code, error, HasWeb));
    }

    [Theory]
    [InlineData(".web.yaml", Web, "is hidden")]
    [InlineData("edge/.web.yaml", Web, "is hidden")]
    [InlineData(".old/web.yaml", Web, "is in a subfolder")]
    [InlineData("edge/WEB.YAML", Web, "is in a subfolder")]
    [InlineData("web.yaml.bak", Web, "does not end in")]
    [InlineData("web.ymal", Web, "does not end in")]
    [InlineData("web", Web, "does not end in")]
    [InlineData("web.j2", "name: ${APP}\n{% if on %}\n" + Web, "does not end in")]
    [InlineData("web.yaml.gz", "compressed", "cannot be read")]
    [InlineData("..old/web.yaml", Web, "is in a subfolder")]
    [InlineData("edge/two.yaml", "name: other\n---\nname: shop\n" + Web, "is in a subfolder")]
    [InlineData("web.yaml", "---\nservices:\n", "is empty")]
    [InlineData("web.yaml", "", "is empty")]
    [InlineData("web.yaml", " \n", "is empty")]
    public async Task Prune_is_refused_whatever_the_reason_for_skipping_a_file(string name, string text, string reason)
    {
        var file = Write(name, text);

        var (code, _, error) = await ApplyAsync("--prune");

        Assert.Equal((2, true), (code, HasWeb));
        Assert.Contains($"{file}: ", error, StringComparison.Ordinal);
        Assert.Contains(reason, error, StringComparison.Ordinal);
        Assert.Equal(0, (await ApplyAsync()).Code);
    }

    [Theory]
    [InlineData("web.yaml", "nothing")]
    [InlineData("web.yaml", "web.yaml")]
    [InlineData("edge/web.yaml", "nothing")]
    [InlineData("mounted", "nothing")]
    public async Task A_broken_link_stops_a_removal(string name, string target)
    {
        Directory.CreateDirectory(Path.Combine(Folder, "edge"));
        File.CreateSymbolicLink(Path.Combine(Folder, name), target);

        var (code, _, error) = await ApplyAsync("--prune");

        Assert.Equal((2, true), (code, HasWeb));
        Assert.Contains(Path.Combine(Folder, name), error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_floating_VIP_of_a_skipped_file_is_not_renamed()
    {
        const string settings = ": {address: 192.0.2.100/24, vrid: 51, interface: eth0}\n";
        Assert.Equal(0, (await ApplyAsync("-f", Write("edge/vip.yaml", "vips:\n  front" + settings))).Code);
        Write("vip.yaml", "vips:\n  other" + settings);

        Assert.Contains("would remove vip 'front'", (await ApplyAsync("--prune")).Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_subfolder_with_other_objects_is_named_and_not_applied()
    {
        Write("drafts/db.yaml", "services:\n  db: {network: app}\n");

        foreach (var (code, _, error) in new[] { await ApplyAsync(), await ApplyAsync("--prune") })
        {
            Assert.Equal(0, code);
            Assert.Contains($"subfolder {Folder}/drafts is not read", error, StringComparison.Ordinal);
        }

        Assert.Empty(_api.Registry.Current.Services);
    }

    [Theory]
    [InlineData("edge/")]
    [InlineData("edge/web.yaml")]
    public async Task Naming_the_subfolder_or_its_file_keeps_the_object(string name)
    {
        Write("edge/web.yaml", Web);

        var (code, _, error) = await ApplyAsync("--prune", "-f", Path.Combine(Folder, name));

        Assert.Equal((0, "", true), (code, error, HasWeb));
    }

    [Fact]
    public async Task Linked_folders_are_searched_once_even_in_a_loop()
    {
        Write("..data/edge/web.yaml", Web);
        Directory.CreateSymbolicLink(Path.Combine(Folder, "edge"), "..data/edge");
        Directory.CreateSymbolicLink(Path.Combine(Folder, "..data/edge/again"), ".");
        Directory.CreateSymbolicLink(Path.Combine(Folder, "..data/edge/top"), "../..");
        File.CreateSymbolicLink(Path.Combine(Folder, "..data/edge/dangling.yaml"), "nothing");

        var (code, _, error) = await ApplyAsync("--prune");

        Assert.Equal((2, true), (code, HasWeb));
        Assert.Contains($"{Folder}/edge/web.yaml: ", error, StringComparison.Ordinal);
        Assert.Single(error.Split('\n'), line => line.StartsWith("warning", StringComparison.Ordinal));
    }

    [Fact]
    public async Task What_cannot_be_read_stops_a_removal_and_nothing_else()
    {
        // Not even root can read a link to itself.
        Directory.CreateDirectory(Path.Combine(Folder, "edge"));
        File.CreateSymbolicLink(Path.Combine(Folder, "edge/loop.yaml"), "loop.yaml");

        var (code, _, error) = await ApplyAsync("--prune");

        Assert.Equal((2, true), (code, HasWeb));
        Assert.Contains("loop.yaml: this file cannot be read", error, StringComparison.Ordinal);
        Write("web.yaml", Web);
        Assert.Equal(0, (await ApplyAsync("--prune")).Code);
    }

    private Task<(int Code, string Output, string Error)> ApplyAsync(params string[] options) =>
        Cli.Run(["--socket", _api.SocketPath, "apply", "-f", Folder, .. options]);

    private string Write(string name, string text)
    {
        var file = Path.Combine(Folder, name);
        Directory.CreateDirectory(Path.GetDirectoryName(file)!);
        File.WriteAllText(file, text);
        return file;
    }
}
