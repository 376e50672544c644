using System.Globalization;
using Microsoft.Win32.SafeHandles;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture;

/// <summary>Where packets are written: one file, standard output, or a series or ring of files. Only their owner can read them.</summary>
internal sealed class CaptureSink : IDisposable
{
    private const int BufferBytes = 1 << 18;
    private readonly Dictionary<CaptureInterface, int> _numbers = [];

    // What every new file of a series repeats.
    private readonly List<CaptureInterface> _points = [];
    private readonly List<Finding> _notices = [];
    private readonly Dictionary<CaptureInterface, CaptureCounts> _counts = [];
    private readonly CaptureOptions _options;
    private readonly string? _filter;
    private readonly Action<string> _say;
    private PcapNgWriter _writer;
    private long _files, _lastNs;

    /// <param name="filter">It has removed packets, and the points do not say so.</param>
    /// <exception cref="CommandFailure">The file cannot be created, or another capture is writing it.</exception>
    public CaptureSink(CaptureOptions options, string? filter, Action<string> say)
    {
        (_options, _filter, _say) = (options, filter, say);
        _writer = Start();
        if (options.FileBytes is not null && File.Exists(PathOf(options, 1)))
            say($"{PathOf(options, 1)} and any later files are from an earlier capture until this one overwrites them");
    }

    /// <summary>Refuses a file that is also an input, by any path, before anything is written.</summary>
    /// <param name="inputs">As they were given, and a path that leads to each.</param>
    /// <exception cref="CommandFailure">It is.</exception>
    public static void Protect(CaptureOptions options, IEnumerable<(string Name, string Path)> inputs)
    {
        List<string> outputs = options.Write switch
        {
            null => [],
            "-" => [Descriptor.PathOf(Descriptor.StandardOutput)],
            _ when options.FileBytes is null => [options.Write],
            _ => [.. ExistingSeries(options)],
        };
        // A socket or a terminal is both input and output without harm.
        foreach (var (name, _) in inputs.Where(input => outputs.Exists(output => Descriptor.IsSameRegularFile(input.Path, output))))
            throw new CommandFailure(ExitCodes.BadInput, $"--write '{options.Write}' would overwrite the input '{name}'",
                "write to another file");
    }

    public void Describe(CaptureInterface point)
    {
        _points.Add(point);
        NumberOf(point);
    }

    public void Write(in CaptureRecord record, string? comment)
    {
        if (_writer.Written > _options.FileBytes)
            Next(record.Interface);
        _lastNs = record.TimeNs;
        _writer.Packet(NumberOf(record.Interface), record.TimeNs, record.Data.Span, record.Length, comment);
    }

    public void Count(CaptureCounts counts) => _counts[counts.Interface] = counts;

    public void Notice(Finding notice)
    {
        _notices.Add(notice);
        WriteNotice(notice);
    }

    /// <summary>
    /// Passes everything on to the operating system. A stream's reader also learns the kernel's counts, and that it has every packet up to
    /// this time: without that, it could not tell silence from delay.
    /// </summary>
    public void Flush(long reachedNs)
    {
        if (_options.Write == "-" && reachedNs > _lastNs)
        {
            _lastNs = reachedNs;
            foreach (var point in _counts.Keys)
                WriteCounts(point, reachedNs, null);
        }
        _writer.Flush();
    }

    /// <summary>Ends the file with each point's counts, and the time until which it was captured.</summary>
    public void Finish(long endNs)
    {
        foreach (var point in _numbers.Keys.Union(_counts.Keys).ToList())
            WriteCounts(point, Math.Min(point.CoveredUntilNs, endNs), null);
        _writer.Flush();
    }

    public void Dispose()
    {
        try
        {
            _writer.Dispose();
        }
        catch (IOException)
        {
            // The write that failed has been reported.
        }
    }

    /// <summary>Of a series: <c>NAME-3.pcapng</c>.</summary>
    private static string PathOf(CaptureOptions options, long file) => options.FileBytes is null
        ? options.Write!
        : Path.Combine(Path.GetDirectoryName(options.Write) ?? "",
            $"{Path.GetFileNameWithoutExtension(options.Write)}-{Text.Number(file)}{Path.GetExtension(options.Write)}");

    private static IEnumerable<string> ExistingSeries(CaptureOptions options)
    {
        var (directory, stem) =
            (Path.GetDirectoryName(Path.GetFullPath(options.Write!)), Path.GetFileNameWithoutExtension(options.Write) + "-");
        return !Directory.Exists(directory) ? [] :
            from name in Directory.EnumerateFiles(directory).Select(path => Path.GetFileName(path))
            where name.StartsWith(stem, StringComparison.Ordinal)
            let digits = string.Concat(name[stem.Length..].TakeWhile(char.IsAsciiDigit))
            let file = long.TryParse(digits, CultureInfo.InvariantCulture, out var number) ? number : long.MaxValue
            where file < (options.Files ?? long.MaxValue)
            select PathOf(options, file);
    }

    private static void CheckNotWritten(string path)
    {
        if (Descriptor.RegularFileLength(path) is null)
            return;
        using var file = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        file.Lock(0, 1);
    }

    private static FileStream Create(string path)
    {
        var file = new FileStream(path, new FileStreamOptions
        {
            Mode = FileMode.OpenOrCreate,
            Access = FileAccess.Write,
            Share = FileShare.ReadWrite,
            BufferSize = BufferBytes,
            UnixCreateMode = FileOps.Private,
        });
        try
        {
            if (Descriptor.RegularFileLength(path) is not null)
            {
                // Fails while another capture is writing the file. Readers do not take this lock.
                file.Lock(0, 1);
                file.SetLength(0);
            }
            return file;
        }
        catch
        {
            file.Dispose();
            throw;
        }
    }

    private int NumberOf(CaptureInterface point)
    {
        if (!_numbers.TryGetValue(point, out var number))
            _numbers[point] = number = _writer.AddInterface(point.Name, point.Description, point.Link, _options.SnapLength,
                CaptureInterface.BothFilters(point.Filter, _filter), point.Comment);
        return number;
    }

    private void WriteCounts(CaptureInterface point, long timeNs, string? comment)
    {
        var counts = _counts.GetValueOrDefault(point);
        _writer.Statistics(NumberOf(point), timeNs, counts?.Received ?? 0, counts?.Dropped ?? 0, comment);
    }

    // It needs some interface, and must not make that one seem to have been captured for longer than it was.
    private void WriteNotice(Finding notice)
    {
        if (_numbers.Keys.Concat(_counts.Keys).MaxBy(point => point.CoveredUntilNs) is { } point)
            WriteCounts(point, Math.Min(point.CoveredUntilNs, _lastNs), CaptureNotice.ToComment(notice));
    }

    private void Next(CaptureInterface working)
    {
        Finish(_lastNs);
        _writer.Dispose();
        if (++_files == _options.Files)
            _say($"reached --files {Text.Number(_files)}: overwriting the oldest file, {PathOf(_options, 0)}");
        _numbers.Clear();
        _writer = Start();
        _points.RemoveAll(point => point.LostNs < _lastNs && !_counts.ContainsKey(point));
        _points.ForEach(point => NumberOf(point));
        // See FileSeries.
        WriteCounts(working, _lastNs, null);
        _notices.ForEach(WriteNotice);
    }

    private PcapNgWriter Start()
    {
        try
        {
            // A running capture holds only the file that it is writing now.
            foreach (var path in _files == 0 && _options.FileBytes is not null ? ExistingSeries(_options with { Files = null }) : [])
                CheckNotWritten(path);
            // Not the console's stream, which ignores a closed pipe.
            return new PcapNgWriter(_options.Write == "-"
                ? new FileStream(new SafeFileHandle(Descriptor.StandardOutput, ownsHandle: false), FileAccess.Write, BufferBytes)
                : Create(PathOf(_options, _files % (_options.Files ?? long.MaxValue))), "overlaynet capture");
        }
        catch (Exception e) when (_files == 0 && e is IOException or UnauthorizedAccessException or ArgumentException)
        {
            throw new CommandFailure(ExitCodes.BadInput, $"--write '{_options.Write}': {e.Message}",
                "specify a file in an existing, writable directory that no other capture is writing");
        }
    }
}
