using System.Text;
using System.Text.Json;

namespace OverlayNet.TestRunner.Host;

/// <summary>Follows the file that a <see cref="TestHost"/> appends its events to.</summary>
public sealed class ResultsFile(string path) : IDisposable
{
    private readonly StringBuilder _line = new();
    private StreamReader? _reader;

    /// <summary>The complete lines written since the last call; none while the file does not exist.</summary>
    public List<TestEvent> ReadNew()
    {
        var events = new List<TestEvent>();
        if (_reader is null && File.Exists(path))
            _reader = new StreamReader(new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite));
        while (_reader?.Read() is >= 0 and var character)
        {
            if (character != '\n')
            {
                _line.Append((char)character);
                continue;
            }
            events.Add(JsonSerializer.Deserialize(_line.ToString(), RunnerJson.Default.TestEvent)!);
            _line.Clear();
        }
        return events;
    }

    public void Dispose() => _reader?.Dispose();
}
