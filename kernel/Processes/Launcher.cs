using System.ComponentModel;
using System.Diagnostics;
using System.Globalization;

namespace OverlayNet.Kernel;

/// <summary>The exit code of a tool, and what it wrote to standard output and standard error.</summary>
public sealed record ToolResult(int ExitCode, string Output, string Error);

/// <summary>
/// Starts every child process. Tools get a clean environment, so that a proxy, a locale or a stray <c>ETCD_*</c> variable does not change
/// what they do. Users' programs keep the environment of this process.
/// </summary>
/// <remarks>A child starts in the network namespace of the calling thread. Every method throws <see cref="IOException"/> if the program
/// cannot be started.</remarks>
public static class Launcher
{
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(30);

    // What OverlayNet's own programs need to find their runtime, libraries, settings and temporary directory.
    private static readonly string[] OwnPrefixes = ["OVERLAYNET_", "DOTNET_ROOT"], OwnVariables = ["LD_LIBRARY_PATH", "TMPDIR", "TZ"];

    private const string RedirectScript = """log=$1; shift; exec "$@" >>"$log" 2>&1 </dev/null""";

    // The lookup runs in the child: a slow user directory then delays the script, not the daemon. Not runuser, whose PAM session
    // fails without CAP_AUDIT_WRITE and writes two log lines for each run.
    private const string LookUpUserScript = """
        account=$("$1" passwd "$3") || { echo "overlaynetd: cannot run $4: there is no user $3 on this host" >&2; exit 126; }
        IFS=: read -r USER _ _ account_group _ HOME SHELL <<END
        $account
        END
        export USER LOGNAME="$USER" HOME SHELL
        setpriv=$2; shift 3
        """;

    private const string SwitchUserScript = $"""
        {LookUpUserScript}
        exec "$setpriv" --reuid "$USER" --regid "$account_group" --init-groups -- "$@"
        """;

    // getent exits with 2 only if the user does not exist. Both exec and setpriv give a file without "#!" to the shell.
    private const string KeepalivedScript = $$"""
        getent=$1 setpriv=$2 user=$3 group=$4 cgroup=$5; shift 5
        [ -z "$cgroup" ] || echo $$ >"$cgroup/cgroup.procs"
        [ -n "$user" ] || { user=keepalived_script; "$getent" passwd $user >/dev/null; [ $? != 2 ] || exec "$@"; }
        set -- "$getent" "$setpriv" "$user" "$@"
        {{LookUpUserScript}}
        exec "$setpriv" --reuid "$USER" --regid "${group:-$account_group}" --clear-groups -- "$@"
        """;

    /// <inheritdoc cref="RunAsync"/>
    public static ToolResult Run(Tool tool, IEnumerable<string> arguments, TimeSpan? timeout = null, string input = "",
        IEnumerable<(string Name, string Value)>? variables = null) =>
        RunAsync(tool, arguments, timeout, input, variables).GetAwaiter().GetResult();

    /// <summary>Runs a short-lived tool to its end.</summary>
    /// <param name="timeout">Default: 30 s. After it the tool and its children are killed.</param>
    /// <param name="variables">Added to the clean environment.</param>
    /// <exception cref="IOException">It cannot be started, or timed out.</exception>
    public static async Task<ToolResult> RunAsync(Tool tool, IEnumerable<string> arguments, TimeSpan? timeout = null, string input = "",
        IEnumerable<(string Name, string Value)>? variables = null)
    {
        using var process = Start(tool, arguments, variables);
        using var deadline = new CancellationTokenSource(timeout ?? DefaultTimeout);
        try
        {
            var reading = process.ReadAllTextAsync(deadline.Token);
            await WriteAsync(process.StandardInput, input, deadline.Token).ConfigureAwait(false);
            var (output, error) = await reading.ConfigureAwait(false);
            await process.WaitForExitAsync(deadline.Token).ConfigureAwait(false);
            return new ToolResult(process.ExitCode, output, error);
        }
        catch (OperationCanceledException)
        {
            process.Kill(entireProcessTree: true);
            throw new IOException(string.Create(CultureInfo.InvariantCulture,
                $"{tool.Name} timed out after {(timeout ?? DefaultTimeout).TotalSeconds:0.###} s and was killed"));
        }
    }

    /// <summary>Starts a long-running tool with pipes for its standard streams. The caller ends it.</summary>
    /// <param name="variables">Added to the clean environment.</param>
    public static Process Start(Tool tool, IEnumerable<string> arguments, IEnumerable<(string Name, string Value)>? variables = null) =>
        Start(WithPipes(Clean(new ProcessStartInfo(tool.Locate(), arguments), tool, variables)));

    /// <summary>Starts a tool that outlives this process: in a session of its own, without pipes to it.</summary>
    /// <param name="log">File that its output is appended to; null discards it.</param>
    /// <param name="variables">Added to the clean environment.</param>
    /// <returns>Its pid.</returns>
    public static int StartDetached(Tool tool, IEnumerable<string> arguments, string? log,
        IEnumerable<(string Name, string Value)>? variables = null)
    {
        if (log is not null)
            FileOps.EnsurePrivate(log);
        using var process = Start(Clean(new ProcessStartInfo(Tool.Setsid.Locate(),
            [Tool.Shell.Locate(), "-c", RedirectScript, "sh", log ?? "/dev/null", tool.Locate(), .. arguments]), tool, variables));
        return process.Id;
    }

    /// <summary>Starts a program that a user supplied, with the environment of this process. The caller applies the timeout.</summary>
    /// <param name="user">Runs it with this user's ids, groups, HOME, SHELL, USER and LOGNAME; null: as this process.</param>
    /// <param name="pipes">Whether its standard streams are pipes, instead of this process's.</param>
    public static Process StartUserProgram(string path, IEnumerable<string> arguments, string? user = null, bool pipes = false)
    {
        var start = user is null
            ? new ProcessStartInfo(path, arguments)
            : new ProcessStartInfo(Tool.Shell.Locate(),
                ["-c", SwitchUserScript, "sh", Tool.Getent.Locate(), Tool.Setpriv.Locate(), user, path, .. arguments]);
        return Start(pipes ? WithPipes(start) : start);
    }

    /// <summary>Starts a track or notify script as keepalived does: found in PATH, and without supplementary groups.</summary>
    /// <param name="account"><c>USER[:GROUP]</c>; null: keepalived_script if the host has that user, else as this process.</param>
    /// <param name="rootOnly">See <see cref="ProgramFile.Problem"/>.</param>
    /// <param name="cgroup">Directory of the control group to run it in; null: this process's.</param>
    public static Process StartKeepalivedScript(IReadOnlyList<string> command, string? account, bool rootOnly, string? cgroup = null)
    {
        if (ProgramFile.Problem(command[0], rootOnly) is { } problem)
            throw new IOException(problem);
        var (user, group) = account?.Split(':') is [var name, var groupName] ? (name, groupName) : (account ?? "", "");
        var start = new ProcessStartInfo(Tool.Shell.Locate(),
            ["-c", KeepalivedScript, "sh", Tool.Getent.Locate(), Tool.Setpriv.Locate(), user, group, cgroup ?? "", .. command]);
        start.Environment["PATH"] = string.Join(':', Tool.SearchPath);
        return Start(start);
    }

    private static ProcessStartInfo Clean(ProcessStartInfo start, Tool tool, IEnumerable<(string Name, string Value)>? variables)
    {
        foreach (var name in start.Environment.Keys.Where(name => !(tool.IsOwn && IsForOwnPrograms(name))).ToList())
            start.Environment.Remove(name);
        start.Environment["PATH"] = string.Join(':', Tool.SearchPath);
        foreach (var (name, value) in variables ?? [])
            start.Environment[name] = value;
        return start;
    }

    private static bool IsForOwnPrograms(string name) =>
        OwnVariables.Contains(name) || OwnPrefixes.Any(prefix => name.StartsWith(prefix, StringComparison.Ordinal));

    private static ProcessStartInfo WithPipes(ProcessStartInfo start)
    {
        start.RedirectStandardInput = start.RedirectStandardOutput = start.RedirectStandardError = true;
        return start;
    }

    private static Process Start(ProcessStartInfo start)
    {
        try
        {
            return Process.Start(start)!;
        }
        catch (Win32Exception e)
        {
            throw new KernelException($"cannot run {start.FileName}", e.NativeErrorCode);
        }
    }

    private static async Task WriteAsync(StreamWriter pipe, string input, CancellationToken cancellation)
    {
        try
        {
            await pipe.WriteAsync(input.AsMemory(), cancellation).ConfigureAwait(false);
            pipe.Close();
        }
        catch (IOException)
        {
            // It ended without reading; its exit code says why.
        }
    }
}
