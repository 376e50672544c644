using OverlayNet.Kernel;

namespace OverlayNet.TestHarness;

/// <summary>A network namespace for a test, and the programs that run in it.</summary>
public sealed class TestNamespace : IDisposable
{
    // In an emulated guest, a batch of commands can take minutes.
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(10);
    private readonly TestNamespaces _owner = new();

    public TestNamespace(string role = "host") => Name = _owner.Create(role);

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
        var result = Commands.RunWithInput(input ?? "", Timeout, program, arguments);
        return (result.Code, result.Output + result.Error);
    }

    public void Dispose() => _owner.Dispose();
}
