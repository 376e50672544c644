using OverlayNet.RuntimeTests.Package;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Manual;

/// <summary>Everything that the operators' manual tells its reader to type is typed, from the pages themselves.</summary>
public sealed class ManualTests
{
    [Fact]
    public void Each_page_with_commands_is_typed_somewhere()
    {
        var notes = Pages.Hosts.Concat(Pages.Sources).Concat(Pages.Runtimes).Append(Pages.Readme).ToList();
        foreach (var block in ManualPage.All().SelectMany(ManualPage.Blocks))
            Assert.True(notes.Any(page => block.Page.StartsWith(page.Page, StringComparison.Ordinal)),
                $"{block} is typed nowhere: name its page in Pages.cs");
        // A reason for a block that is gone excuses the next one like it.
        foreach (var page in notes)
            Assert.All(page.Untyped,
                untyped => Assert.Contains(page.Blocks(), block => block.Text.Contains(untyped.Block, StringComparison.Ordinal)));
    }

    [Fact]
    public void Hosts_of_Debian_12_do_what_the_pages_say() => Type("bookworm", Pages.Hosts);

    [Fact]
    public void Docker_hosts_do_what_the_guides_say() => Type("trixie", [Pages.Hosts[0], .. Pages.Runtimes]);

    [Fact]
    [Trait("Category", "Soak")]
    public void Hosts_of_Debian_13_do_what_the_pages_say() => Type("trixie", Pages.Hosts);

    [Fact]
    public void Two_Docker_hosts_do_what_the_README_says()
    {
        using var packages = new BuiltPackages(buildNewer: false);
        using var hosts = new TypedHosts("trixie");
        hosts.Bring(packages.Older, "overlaynet_VERSION_amd64.deb");
        hosts.Bring(Images.Tar(Images.Busybox), "busybox.tar");

        hosts.Type(Pages.Readme, Pages.Readme.Typed());

        Assert.Empty(hosts.Output.Finish());
    }

    private static void Type(string suite, PageNotes[] pages)
    {
        using var packages = new BuiltPackages(buildNewer: false);
        using var hosts = new TypedHosts(suite);
        hosts.Bring(packages.Older, "overlaynet_VERSION_amd64.deb");
        hosts.Bring(packages.Older, "overlaynet_OLDER.deb");
        hosts.Bring(packages.Newer, "overlaynet_NEWER.deb");
        var wrong = new List<string>();
        foreach (var page in pages)
        {
            try
            {
                hosts.Type(page, page.Typed());
            }
            catch (Exception e) when (e is AggregateException or InvalidOperationException && page != Pages.Hosts[0])
            {
                wrong.Add(e.GetBaseException().Message);
            }
            if (page == Pages.Hosts[0])
                hosts.KeepSettings();
            if (page == Pages.Hosts[0] && pages.Contains(Pages.Runtimes[0]))
            {
                hosts.Bring(Images.Tar(Images.Busybox), "busybox.tar");
                hosts.Type(page with { Before = Pages.DockerImages }, []);
            }
            hosts.CleanUp();
        }
        wrong.AddRange(hosts.Output.Finish());
        Assert.True(wrong.Count == 0, string.Join("\n\n", wrong));
    }
}
