using System.Collections.Concurrent;

namespace OverlayNet.TestHarness;

/// <summary>Runs the tests' clients as <c>nobody</c>, as applications run: root would read files and bind ports that they cannot.</summary>
public static class ClientUser
{
    public const string Id = "65534";

    /// <summary>File names of the programs that are clients. Add a new client here.</summary>
    private static readonly HashSet<string> Clients =
    [
        "curl", "wget", "dig", "nslookup", "getent", "ping", "busybox", "dnsperf",
        "steady_client.py", "paced_client.py", "marked_datagrams.py", "first_packet", "resolve",
    ];

    private static readonly ConcurrentDictionary<string, Lazy<string>> Copies = new();
    private static readonly Lazy<string> CopyDirectory = new(CreateCopyDirectory);

    /// <summary>The command line that runs a program: as the client user if it is a client, else unchanged.</summary>
    public static IEnumerable<string> Command(string program, IEnumerable<string> arguments) => Clients.Contains(Path.GetFileName(program))
        ? ["setpriv", "--reuid", Id, "--regid", Id, "--clear-groups", "env", "-i", $"PATH={Tree.SystemPath}",
            Reachable(program), .. arguments]
        : [program, .. arguments];

    // The source tree may lie in a home directory that other users cannot enter.
    private static string Reachable(string program) => !Path.IsPathRooted(program) ? program : Copies.GetOrAdd(program, _ => new(() =>
    {
        var copy = Path.Combine(CopyDirectory.Value, Path.GetFileName(program));
        Commands.Run("install", "-m", "0755", program, copy).Succeeded();
        return copy;
    })).Value;

    private static string CreateCopyDirectory()
    {
        var directory = Directory.CreateTempSubdirectory("overlaynet-test-clients-");
        directory.UnixFileMode |= UnixFileMode.OtherRead | UnixFileMode.OtherExecute;
        AppDomain.CurrentDomain.ProcessExit += (_, _) => directory.Delete(recursive: true);
        return directory.FullName;
    }
}
