using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Versions;

/// <summary>
/// docs/reference/compatibility.md describes what the programs do. <see cref="EarlierReleaseTests"/> checks what it says of 6af670d.
/// </summary>
public sealed partial class UpgradePageTests
{
    [Fact]
    public void Every_listed_request_is_refused_with_the_error_that_the_page_quotes()
    {
        using var requests = new RefusedRequests(programs: null);

        var sent = requests.Send();

        Assert.All(sent, request => Assert.True(
            request.Result.Code != 0 && (request.Result.Error + request.Result.Output).Contains(request.Error, StringComparison.Ordinal),
            $"docs/reference/compatibility.md says that this is refused with '{request.Error}':\n{request.Result}"));
        var quoted = ErrorColumn().Matches(File.ReadAllText(Path.Combine(Tree.Root, "docs/reference/compatibility.md")))
            .Select(row => row.Groups[1].Value);
        Assert.Equal(sent.Select(request => request.Error).Distinct().Order(StringComparer.Ordinal), quoted.Order(StringComparer.Ordinal));
    }

    [GeneratedRegex(@"^\|[^|\n]+\| `([^`]+)` \|", RegexOptions.Multiline)]
    private static partial Regex ErrorColumn();
}
