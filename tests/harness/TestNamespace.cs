using System.Diagnostics;
using OverlayNet.Kernel;

namespace OverlayNet.TestHarness;

/// <summary>A network namespace for a test, named so that what a killed run left is recognised and swept.</summary>
public sealed class TestNamespace : IDisposable
{
    private const string Prefix = "onvip-";
    private static int _counter;

    static TestNamespace()
    {
        foreach (var name in NamedNamespaces.List().Where(name => name.StartsWith(Prefix, StringComparison.Ordinal)))
        {
            // onvip-<pid>-<n>-<role>: another run's is left alone while that run lives.
            if (!int.TryParse(name.Split('-')[1], out var pid) || !Directory.Exists($"/proc/{pid}"))
                NamedNamespaces.Delete(name);
        }
    }

    public TestNamespace(string role = "host")
    {
        Name = $"{Prefix}{Environment.ProcessId}-{Interlocked.Increment(ref _counter)}-{role}";
        NamedNamespaces.Create(Name);
        Run("ip", "link", "set", "lo", "up");
    }

    public string Name { get; }
    public string Path => NamedNamespaces.PathOf(Name);

    public NetworkNamespace Open() => NamedNamespaces.OpenPinned(Name);

    /// <summary>Runs a program inside and gives its output; a failure is an exception with its words.</summary>
    public string Run(string program, params string[] arguments) => RunWithInput(null, program, arguments);

    /// <inheritdoc cref="Run"/>
    public string RunWithInput(string? input, string program, params string[] arguments)
    {
        var (code, output) = Execute("nsenter", [$"--net={Path}", "--", program, .. arguments], input);
        return code == 0
            ? output
            : throw new InvalidOperationException($"{program} {string.Join(' ', arguments)} in {Name}: exit code {code}: {output}");
    }

    /// <summary>Commands for ip(8), in one process.</summary>
    public void Ip(params string[] commands) => RunWithInput(string.Join('\n', commands) + "\n", "ip", "-batch", "-");

    /// <summary>Commands for bridge(8), in one process.</summary>
    public void Bridge(params string[] commands) => RunWithInput(string.Join('\n', commands) + "\n", "bridge", "-batch", "-");

    /// <summary>Settings as sysctl(8) takes them: name=value.</summary>
    public void Sysctl(params string[] settings)
    {
        using var opened = Open();
        foreach (var setting in settings)
            opened.SetSysctl(setting[..setting.IndexOf('=')].Replace('.', '/'), setting[(setting.IndexOf('=') + 1)..]);
    }

    public (int Code, string Output) TryRun(string program, params string[] arguments) =>
        Execute("nsenter", [$"--net={Path}", "--", program, .. arguments]);

    public static (int Code, string Output) Execute(string program, string[] arguments, string? input = null)
    {
        using var process = Process.Start(new ProcessStartInfo(program, arguments)
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            RedirectStandardInput = input is not null,
        })!;
        if (input is not null)
        {
            process.StandardInput.Write(input);
            process.StandardInput.Close();
        }
        var error = process.StandardError.ReadToEndAsync();
        var output = process.StandardOutput.ReadToEnd();
        process.WaitForExit();
        return (process.ExitCode, output + error.Result);
    }

    public void Dispose() => NamedNamespaces.Delete(Name);
}
