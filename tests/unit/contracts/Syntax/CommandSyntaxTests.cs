using OverlayNet.Contracts;

namespace OverlayNet.UnitTests.Daemon.Syntax;

public sealed class CommandSyntaxTests
{
    [Theory]
    [InlineData("  a \t b ", "a|b")]
    [InlineData("""a'b c'"d'e" '' $HOME""", "ab cd'e||$HOME")]
    [InlineData("""a\ b 'c\'d' \\ 'e,f'""", """a b|c'd|\|e,f""")]
    [InlineData("""\x41 \1012 \t\n \cA \q""", "A|A2|\t\n|\u0001|q")]
    [InlineData("'open", null)]
    [InlineData("end\\", null)]
    public void Words_are_split_as_in_keepalived_and_joined_without_loss(string text, string? expected)
    {
        var words = CommandSyntax.Split(text);

        Assert.Equal(expected?.Split('|'), words);
        if (words is null)
            return;
        var parts = CommandSyntax.SplitSettings($"{CommandSyntax.Join(words)},fall=2");
        Assert.Equal(words, CommandSyntax.Split(parts[0]));
        Assert.Equal(["fall=2"], parts[1..]);
    }
}
