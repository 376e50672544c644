using Microsoft.Win32.SafeHandles;
using OverlayNet.Kernel;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Sources;

/// <summary>A capture file, or a pipe that another program is writing one to.</summary>
internal sealed class FileSource : ICaptureSource
{
    private const int MinBufferBytes = 1 << 12, AllBuffersBytes = 1 << 18;

    // Ctrl-C reaches the whole pipeline, and the writer then delivers what it still has.
    private static readonly TimeSpan LastPackets = TimeSpan.FromSeconds(2);
    private readonly PickOptions _options;
    private readonly int _bufferBytes;
    private long _position;

    /// <param name="path">"-": standard input.</param>
    /// <param name="files">How many are read at once.</param>
    /// <exception cref="CommandFailure">There is no such file.</exception>
    public FileSource(string path, PickOptions options, int files)
    {
        (Name, _options, _bufferBytes) = (path, options, Math.Max(MinBufferBytes, AllBuffersBytes / files));
        Path = path == "-" ? Descriptor.PathOf(Descriptor.StandardInput) : path;
        Length = Descriptor.RegularFileLength(Path) ?? 0;
        // Opening a FIFO waits for its writer, so that is left to the source's thread.
        if (Length > 0 || (path != "-" && !File.Exists(path)))
            Open().Dispose();
    }

    public string Name { get; }

    /// <summary>Leads to the input, also if that is standard input.</summary>
    public string Path { get; }

    /// <summary>0 for a stream.</summary>
    public long Length { get; }

    public long Position => Volatile.Read(ref _position);

    public bool MayFallSilent => Length == 0;

    public void Run(SourceFeed feed, CaptureEnd end)
    {
        using var input = Open();
        var isOpen = false;
        try
        {
            using var reader = CaptureFileReader.Open(input, Name);
            isOpen = true;
            feed.Reach(long.MinValue + 1);
            if (reader is PcapNgReader pcapng)
                pcapng.Counted += counts => Count(feed, counts);
            var picker = new PacketPicker(_options, feed);
            for (var records = 0; end.Elapsed <= (MayFallSilent ? LastPackets : TimeSpan.Zero) && reader.TryRead(out var record); records++)
            {
                picker.Pick(record);
                if (records % 4096 == 0 && !MayFallSilent && input.CanSeek)
                    Volatile.Write(ref _position, input.Position);
            }
        }
        catch (CaptureFileException e) when (e.BreaksOff || (!isOpen && end.IsRequested))
        {
            feed.Tell(listener =>
            {
                listener.Say($"{e.Message}; the packets before that point were read");
                listener.Notice(CaptureNotice.Info(CaptureNotice.Incomplete, Name, "the capture ends in the middle of a block"));
            });
        }
        catch (CaptureFileException e)
        {
            throw new CommandFailure(ExitCodes.BadInput, e.Message,
                "use pcap or pcapng files, as written by tcpdump, tshark or 'overlaynet capture --write'");
        }
    }

    private static void Count(SourceFeed feed, CaptureCounts counts)
    {
        feed.Tell(listener => listener.Counted(counts));
        if (counts.ApplyToOrigin() is { } notice)
            feed.Tell(listener => listener.Notice(notice));
    }

    private FileStream Open()
    {
        try
        {
            return Name == "-"
                ? new FileStream(new SafeFileHandle(Descriptor.StandardInput, ownsHandle: false), FileAccess.Read, _bufferBytes)
                : new FileStream(Name, FileMode.Open, FileAccess.Read, FileShare.ReadWrite, _bufferBytes);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or ArgumentException)
        {
            throw new CommandFailure(ExitCodes.BadInput, $"--read '{Name}': {e.Message}", "specify an existing, readable file");
        }
    }
}
