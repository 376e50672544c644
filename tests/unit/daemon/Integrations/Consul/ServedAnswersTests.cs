using Microsoft.AspNetCore.Http;
using OverlayNet.Daemon.Consul;

namespace OverlayNet.UnitTests.Daemon.Consul;

public sealed class ServedAnswersTests
{
    private readonly ServedAnswers _served = new();

    [Theory]
    [InlineData("/web", "?passing&index=7&wait=5s", 7, 1, true)]
    [InlineData("/web", "?passing&index=7", 7, 2, false)]
    [InlineData("/web", "?passing&index=6", 6, 1, false)]
    [InlineData("/web", "?index=7", 7, 1, false)]
    [InlineData("/db", "?passing&index=7", 7, 1, false)]
    public void Only_the_same_query_index_and_body_are_known(string path, string query, long index, byte body, bool isKnown)
    {
        _served.Add(Request("/web", "?passing"), 7, [1]);

        Assert.Equal(isKnown, _served.Contains(Request(path, query), index, [body]));
    }

    [Fact]
    public void Old_answers_are_forgotten()
    {
        var request = Request("/web", "");
        for (var index = 0; index <= ServedAnswers.MaxEntries; index++)
            _served.Add(request, index, []);

        Assert.False(_served.Contains(request, 0, []));
        Assert.True(_served.Contains(request, ServedAnswers.MaxEntries / 2, []));
    }

    private static HttpRequest Request(string path, string query) =>
        new DefaultHttpContext { Request = { Path = path, QueryString = new QueryString(query) } }.Request;
}
