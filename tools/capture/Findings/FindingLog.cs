using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>
/// The findings of one capture. The same check and object again only counts, and a packet seen at several places counts once.
/// </summary>
internal sealed class FindingLog
{
    private const int MaxFindings = 10_000;
    private const int MaxPlaces = 16;
    private readonly Dictionary<(string Check, string Object, string? Notice), Entry> _entries = [];
    private bool _isFull;

    public IReadOnlyList<Finding> Findings =>
    [
        .. _entries.Values.Select(entry => entry.ToFinding())
            .Concat(_isFull ? [CaptureNotice.Info(CaptureNotice.Limit, "findings", "there are too many to list them all")] : [])
            .OrderBy(finding => finding.Severity switch { "error" => 0, "warning" => 1, _ => 2 })
            .ThenBy(finding => finding.Check, StringComparer.Ordinal),
    ];

    public static string NameOf(CaptureInterface point) => point.Name.Length > 0 ? point.Name : "the capture";

    public static string LineOf(DecodedPacket packet) => new PacketText(NoNames.Instance).Line(packet);

    public void Error(string check, string subject, string message, string remedy, in CapturedPacket evidence) =>
        Add("error", check, subject, message, remedy, evidence);

    public void Warning(string check, string subject, string message, string remedy, in CapturedPacket evidence) =>
        Add("warning", check, subject, message, remedy, evidence);

    /// <summary>Says that the packets suggest a fault but do not prove it.</summary>
    public void Doubt(string subject, string message, string remedy) =>
        Add(CaptureNotice.Info(CaptureNotice.Incomplete, subject, message, remedy), place: null);

    /// <summary>Adds what a source says about itself. It may say several things about one object.</summary>
    /// <returns>Whether it is new.</returns>
    public bool Notice(Finding notice) =>
        HasRoomFor(notice.Severity) && _entries.TryAdd((notice.Check, notice.Object, notice.Message), new(notice));

    /// <param name="place">Null: it is not counted.</param>
    /// <param name="weight">Of all occurrences, the first with the highest weight provides the text.</param>
    public void Add(Finding finding, CapturePlace? place, int times = 1, int weight = 0)
    {
        if (!_entries.TryGetValue((finding.Check, finding.Object, null), out var entry))
        {
            if (!HasRoomFor(finding.Severity))
                return;
            _entries[(finding.Check, finding.Object, null)] = entry = new Entry(finding);
        }
        if (weight > entry.Weight)
            (entry.Example, entry.Weight) = (finding, weight);
        if (place is { } at)
            entry.Count(at, times);
    }

    private void Add(string severity, string check, string subject, string message, string remedy, in CapturedPacket evidence)
    {
        if (_entries.TryGetValue((check, subject, null), out var entry))
            entry.Count(evidence.Place, 1);
        else if (HasRoomFor(severity))
            Add(new Finding
            {
                Severity = severity,
                Check = check,
                Object = subject,
                Message = message,
                Evidence = LineOf(evidence.Packet),
                Remedy = remedy,
            }, evidence.Place);
    }

    /// <summary>Whether another doubt would be kept. If not, its text need not be built.</summary>
    public bool HasRoomForDoubts() => HasRoomFor("info");

    // Half of the room is kept for errors, which decide the exit code.
    private bool HasRoomFor(string severity)
    {
        var hasRoom = _entries.Count < (severity == "error" ? MaxFindings : MaxFindings / 2);
        _isFull |= !hasRoom;
        return hasRoom;
    }

    private sealed class Entry(Finding first)
    {
        private readonly Dictionary<CapturePlace, long> _counts = [];

        public Finding Example { get; set; } = first;

        public int Weight { get; set; }

        public void Count(CapturePlace place, int times)
        {
            if (!_counts.ContainsKey(place) && _counts.Keys.FirstOrDefault(place.Repeats) is { Interface: not null } earlier
                && _counts.Remove(earlier, out var count))
                _counts[place] = count;
            if (_counts.Count < MaxPlaces || _counts.ContainsKey(place))
                _counts[place] = _counts.GetValueOrDefault(place) + times;
        }

        public Finding ToFinding() => _counts.Values.DefaultIfEmpty().Max() is > 1 and var count
            ? Example with { Message = $"{Example.Message} ({Text.Number(count)} times)" }
            : Example;
    }
}
