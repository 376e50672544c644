using System.Text;

namespace OverlayNet.UnitTests.Input;

public abstract class ReaderFixture : IDisposable
{
    private readonly TempDirectory _directory = new();

    public static TheoryData<string> Formats => [.. SampleFiles.ByFormat.Keys];

    public void Dispose()
    {
        _directory.Dispose();
        GC.SuppressFinalize(this);
    }

    /// <summary>Joins a text for each number from 1.</summary>
    protected static string Each(int count, Func<int, string> text) => string.Concat(Enumerable.Range(1, count).Select(text));

    protected string PathOf(string name) => _directory.File(name);

    protected string Write(string name, string text)
    {
        File.WriteAllText(PathOf(name), text);
        return name;
    }

    protected (string? Result, string Messages) Read(string format, string text, Encoding? encoding = null) =>
        Readers.Read(format, [.. encoding?.GetPreamble() ?? [], .. (encoding ?? Encoding.UTF8).GetBytes(text)], _directory);

    protected string Accepted(string format, string text)
    {
        var (result, messages) = Read(format, text);
        Assert.True(result is not null, messages);
        return result;
    }

    protected void AssertRefused(string format, string text, int line, string reason)
    {
        var (result, messages) = Read(format, text);
        Assert.Null(result);
        Assert.Matches($"input(:|, line ){line}:.*{reason}", messages);
    }
}
