using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Ui;

/// <summary>Runs the few commands that the page may ask for. What the page shows as the command is what is run.</summary>
internal sealed class UiCommands(UiOptions options) : IDisposable
{
    private const string Any = "*", MaxPackets = "2000", MaxSeconds = "10";

    private static readonly string[] Reads = ["doctor --json", "trace --json * *"], Changes =
    [
        "endpoint drain --detach --network * *", "endpoint activate --network * *", "endpoint set-weight --network * * *", "node drain *",
        "node activate *", "floating-vip move * *", "vip move * *",
    ];

    private static readonly TimeSpan CommandTimeout = TimeSpan.FromMinutes(5);
    private readonly DirectoryInfo _captures = Directory.CreateTempSubdirectory("overlaynet-ui-");
    private readonly SemaphoreSlim _capturing = new(1);

    private string CaptureFile => Path.Combine(_captures.FullName, "capture.pcapng");

    public async Task RunAsync(HttpContext context)
    {
        var words = await WordsAsync(context);
        if (!Fits(words, Reads) && !(options.AllowChanges && Fits(words, Changes)))
        {
            await UiGate.RefuseAsync(context.Response,
                Fits(words, Changes)
                    ? "the web UI is read-only: restart 'overlaynet ui' with --allow-changes"
                    : "the web UI cannot run this command: run it in a terminal");
            return;
        }
        await ApiCall.WriteAsync(context.Response, await RunAsync(words), UiJson.Default.UiResult, StatusCodes.Status200OK);
    }

    /// <summary>A line for each packet as it comes. It ends by itself, so that its file is whole.</summary>
    public async Task CaptureAsync(HttpContext context)
    {
        var words = await WordsAsync(context);
        if (!Fits(words, ["capture --network *", "capture --service *"]) || !_capturing.Wait(0))
        {
            await UiGate.RefuseAsync(context.Response, "capture refused: the web UI captures only one network or service at a time");
            return;
        }
        try
        {
            File.Delete(CaptureFile);
            using var process = Launcher.Start(Tool.Own(options.Program),
                ["--socket", options.Socket, .. words, "--count", MaxPackets, "--duration", MaxSeconds, "--write", CaptureFile]);
            var complaints = process.StandardError.ReadToEndAsync();
            context.Response.ContentType = "text/plain; charset=utf-8";
            await process.StandardOutput.BaseStream.CopyToAsync(context.Response.Body);
            await context.Response.WriteAsync(await complaints);
        }
        finally
        {
            _capturing.Release();
        }
    }

    public Task SendCaptureAsync(HttpContext context)
    {
        context.Response.ContentType = "application/x-pcapng";
        return File.Exists(CaptureFile)
            ? context.Response.SendFileAsync(CaptureFile)
            : UiGate.RefuseAsync(context.Response, "no capture file exists: run a capture first", StatusCodes.Status404NotFound);
    }

    public void Dispose() => _captures.Delete(recursive: true);

    /// <summary>A free word begins with a letter or digit: anything else could be an option, or name a file of further words.</summary>
    private static bool Fits(string?[] words, string[] patterns) => patterns.Select(pattern => pattern.Split(' ')).Any(pattern =>
        pattern.Length == words.Length && pattern.Zip(words).All(pair => pair.First == Any
            ? pair.Second?.TrimStart('[') is [var first, ..] && char.IsAsciiLetterOrDigit(first)
            : pair.First == pair.Second));

    private static async Task<string[]> WordsAsync(HttpContext context)
    {
        try
        {
            return await JsonSerializer.DeserializeAsync(context.Request.Body, UiJson.Default.StringArray, context.RequestAborted) ?? [];
        }
        catch (JsonException)
        {
            return [];
        }
    }

    private async Task<UiResult> RunAsync(string[] words)
    {
        try
        {
            var result = await Launcher.RunAsync(Tool.Own(options.Program), ["--socket", options.Socket, .. words], CommandTimeout);
            return new UiResult(result.ExitCode, result.Output, result.Error);
        }
        catch (IOException e)
        {
            return new UiResult(1, "", e.Message);
        }
    }
}
