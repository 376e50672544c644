using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Runtimes;

public sealed class ContainerNamesTests
{
    [Fact]
    public void Every_name_gets_the_label_and_the_exact_spelling_that_earlier_releases_gave_it()
    {
        const string letters = "abZ09-_. é";
        var random = new Random(36);
        for (var round = 0; round < 5000; round++)
        {
            var name = new string(random.GetItems<char>(letters, random.Next(round % 2 == 0 ? 8 : 140)));
            var released = string.Concat(name.ToLowerInvariant().Select(c => char.IsAsciiLetterOrDigit(c) ? c : '-')).Trim('-');
            released = released.Length > 63 ? released[..63].TrimEnd('-') : released;

            Assert.Equal(released, DnsLabel.From(name));
            var spellings = ContainerNames.Spellings(name).ToList();
            Assert.Equal(spellings, Names.HostNames("aliases", spellings));
            Assert.Equal(Record.Exception(() => Names.HostNames("name", [name.ToLowerInvariant()])) is null,
                spellings.Contains(name.ToLowerInvariant()));
        }
    }

    [Theory]
    [InlineData("_Shop_DB.1_", true, 63, "shop_db-1")]
    [InlineData("ab_c", true, 3, "ab")]
    [InlineData("ab_c", false, 63, "ab-c")]
    public void Importers_may_keep_underscores_and_limit_the_length(string name, bool underscores, int length, string label) =>
        Assert.Equal(label, DnsLabel.From(name, underscores, length));

    [Fact]
    public void A_suffix_fits_whatever_the_lengths()
    {
        Assert.Equal(new string('a', 57) + "-node2", ContainerNames.WithSuffix(new string('a', 63), "node2"));
        Assert.Equal("d-" + new string('n', 61), ContainerNames.WithSuffix("db", new string('n', 63)));
        Assert.Equal(new string('a', 55) + "-012345", ContainerNames.Unique(new string('a', 55) + "-bcdefg", "0123456789ab"));
    }
}
