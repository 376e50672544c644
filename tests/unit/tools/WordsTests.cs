using System.CommandLine;
using OverlayNet.Tools;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.UnitTests.Tools;

/// <summary>What is typed wrong, or as in another program, is answered with what is right here; nothing is asked of the daemon.</summary>
public sealed class WordsTests
{
    [Theory]
    [InlineData("network rm app --dry-run", "'--dry-run'", "nothing was changed")]
    [InlineData("network rm --dry-run app", "'--dry-run'", "nothing was changed")]
    [InlineData("service rm web --forse", "'--forse'", "'--force'")]
    [InlineData("endpoint rm web1 -x", "'-x'", "endpoint rm --help")]
    [InlineData("node drain node1 --wait=5", "'--wait'", "node drain --help")]
    [InlineData("vip rm front --yes", "'--yes'", "vip rm --help")]
    [InlineData("network create -d overlay x", "'-d'", "every OverlayNet network is an overlay")]
    [InlineData("service create --network app --name web", "'--name'", "name as the last argument")]
    [InlineData("run --network app --rm -- true", "'--rm'", "run --help")]
    [InlineData("recover --destroyed node2 --forse", "'--forse'", "recover --help")]
    [InlineData("detach --all", "'--all'", "detach --help")]
    [InlineData("netwrk ls", "'netwrk'", "'network'")]
    [InlineData("network creat x", "'creat'", "'create'")]
    [InlineData("network connect app web1", "'connect'", "overlaynet attach")]
    [InlineData("service ps web", "'ps'", "overlaynet service backends")]
    [InlineData("network delete app", "'delete'", "'rm'")]
    [InlineData("ps", "'ps'", "overlaynet endpoint ls")]
    [InlineData("network inspect", "NETWORK", "network inspect --help")]
    [InlineData("endpoint set-weight web1", "WEIGHT", "set-weight web1 3")]
    [InlineData("status now", "'now'", "status --help")]
    [InlineData("network", "needs a command", "Commands: create, ls, inspect, rm, prune")]
    public async Task A_wrong_word_is_named_and_the_right_one_said(string command, string names, string remedy)
    {
        await using var daemon = await FakeDaemon.Start();

        var (code, output, error) = await daemon.Run(command.Split(' '));

        Assert.Equal((2, ""), (code, output));
        var lines = error.Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal(2, lines.Length);
        Assert.Contains(names, lines[0], StringComparison.Ordinal);
        Assert.Contains(remedy, lines[1], StringComparison.Ordinal);
        Assert.Empty(daemon.Asked);
    }

    [Fact]
    public async Task After_two_hyphens_a_name_may_begin_with_one()
    {
        await using var daemon = await FakeDaemon.Start();
        daemon.On("DELETE /v1/networks/-x", "");

        Assert.Equal((0, "-x\n", ""), await daemon.Run("network", "rm", "--", "-x"));
    }

    [Theory]
    [InlineData("networks", "GET /v1/networks")]
    [InlineData("networks ls", "GET /v1/networks")]
    [InlineData("networks --json", "GET /v1/networks")]
    [InlineData("services inspect web", "GET /v1/services/web")]
    public async Task A_plural_is_its_noun(string command, string request)
    {
        await using var daemon = await FakeDaemon.Start();

        await daemon.Run(command.Split(' '));

        Assert.Equal(request, daemon.Asked.First().Request);
    }

    [Theory]
    [InlineData("help", "Where to begin:")]
    [InlineData("help network", "overlaynet network create")]
    [InlineData("network help", "overlaynet network create")]
    [InlineData("help network create", "--subnet")]
    public async Task Help_is_also_a_word(string command, string says)
    {
        var (code, output, _) = await Cli.Run(command.Split(' '));

        Assert.Equal(0, code);
        Assert.Contains(says, output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Without_a_word_it_says_where_to_begin()
    {
        var (code, output, error) = await Cli.Run();

        Assert.Equal((2, ""), (code, output));
        Assert.Contains("Commands:", error, StringComparison.Ordinal);
        Assert.Contains("overlaynet init", error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Version_is_also_a_word()
    {
        var (code, output, _) = await Cli.Run("version");

        Assert.Equal(0, code);
        Assert.Matches("^[0-9]+\\.[0-9]+\\.[0-9]+\n$", output);
    }

    /// <summary>Every example of the help texts is a command that exists, with options that it has.</summary>
    [Fact]
    public void Examples_can_be_typed()
    {
        var root = CommandLine.Root();
        var examples = Commands(root).OfType<CliCommand>().SelectMany(command => command.Examples).Distinct().ToList();
        Assert.True(examples.Count > 100);
        foreach (var example in examples)
        {
            // The command itself: without what the shell does before and after it.
            var typed = CliCommand.Typed(example).Split("overlaynet ", 2)[1].Split([" > ", " < ", " | ", ")"], StringSplitOptions.None)[0]
                .Replace('\'', '"');
            Assert.True(ParseComplaint.Of(root.Parse(typed)) is not { } complaint, $"{example}: {ParseComplaint.Of(root.Parse(typed))}");
        }
    }

    [Fact]
    public async Task The_manual_page_has_every_command()
    {
        var (code, output, _) = await Cli.Run("manual");

        Assert.Equal(0, code);
        Assert.All(Commands(CommandLine.Root()).Where(command => !command.Hidden && command is not RootCommand),
            command => Assert.Contains($".SS {ParseComplaint.PathOf(command).Replace("-", "\\-", StringComparison.Ordinal)}", output,
                StringComparison.Ordinal));
    }

    private static IEnumerable<Command> Commands(Command command) => command.Subcommands.SelectMany(Commands).Prepend(command);
}
