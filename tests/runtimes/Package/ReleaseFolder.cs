using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Package;

/// <summary>What tools/release makes of the programs under test, signed with a key of its own.</summary>
public sealed class ReleaseFolder : IDisposable
{
    public const string Url = "http://192.0.2.254:8000/overlaynet";
    private readonly string _work = Directory.CreateTempSubdirectory("overlaynet-test-release-").FullName;

    public ReleaseFolder()
    {
        Directory.CreateDirectory($"{_work}/keys", UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        foreach (var name in new[] { "release", "other" })
            Run("gpg", "--batch", "--passphrase", "", "--quick-generate-key", $"{name}@example.com", "rsa2048", "sign").Succeeded();
        Build("--output", Path).Succeeded();
    }

    public string Path => $"{_work}/overlaynet";

    /// <summary>Later options replace the earlier ones.</summary>
    public CommandResult Build(params string[] options) =>
        Run($"{Tree.Root}/tools/release", ["--url", Url, "--key", "release@example.com", "--programs", Tree.Out, .. options]);

    /// <summary>With the keys.</summary>
    public CommandResult Run(string program, params string[] arguments) =>
        Commands.Run(TimeSpan.FromMinutes(10), "env", [$"GNUPGHOME={_work}/keys", program, .. arguments]);

    /// <summary>Serves a copy at <see cref="Url"/>, from the cluster's outside host.</summary>
    /// <param name="copy">Its path.</param>
    public BackgroundProcess Serve(Cluster cluster, out string copy)
    {
        var site = Directory.CreateDirectory($"{_work}/{cluster.Outside}").FullName;
        Commands.Run("cp", "-a", Path, site).Succeeded();
        copy = $"{site}/overlaynet";
        return BackgroundProcess.In(cluster.Outside, "python3", "-u", "-m", "http.server", "--directory", site, "8000").Says("Serving");
    }

    public void Dispose()
    {
        Run("gpgconf", "--kill", "all");
        Scratch.Remove(_work);
    }
}
