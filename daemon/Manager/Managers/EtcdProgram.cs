using System.Text.RegularExpressions;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>Why a host cannot run an etcd member.</summary>
/// <param name="Code">The API's error code.</param>
internal sealed record EtcdProblem(string Code, string Reason, string Remedy)
{
    public const string Missing = "no-etcd", TooOld = "etcd-too-old", Failed = "etcd-failed";
}

/// <summary>Checks that this host's etcd is installed and new enough.</summary>
internal static partial class EtcdProgram
{
    /// <summary>The first release with learners and --client-cert-allowed-hostname.</summary>
    private static readonly Version MinVersion = new(3, 4);
    private static readonly TimeSpan VersionTimeout = TimeSpan.FromSeconds(10);

    /// <returns>Null also if etcd does not report a version: starting it then gives the better error.</returns>
    public static async Task<EtcdProblem?> ProblemAsync() => ProblemOf(await VersionAsync());

    private static EtcdProblem? ProblemOf(Version? version)
    {
        if (!Tool.Etcd.IsInstalled)
            return new(EtcdProblem.Missing, "etcd is not installed", Remedy(Distribution.OfThisHost()));
        return version is not null && version < MinVersion
            ? new(EtcdProblem.TooOld, $"{Tool.Etcd.Locate()} is etcd {version}, but a manager needs etcd {MinVersion} or later",
                Remedy(Distribution.OfThisHost()))
            : null;
    }

    /// <exception cref="RegistryStoreException">etcd is missing or too old.</exception>
    public static async Task<Version?> RequireAsync()
    {
        var version = await VersionAsync();
        return ProblemOf(version) is { } problem ? throw new RegistryStoreException($"{problem.Reason}; {problem.Remedy}") : version;
    }

    /// <summary>
    /// etcd cannot choose the source address of its connections, yet by default refuses a peer whose source is not in its certificate. That
    /// excludes a node address on lo, or a secondary one. With this flag a peer still needs a manager's certificate.
    /// </summary>
    public static string AnyPeerSourceFlag(Version? version) =>
        $"--{(version >= new Version(3, 6) ? "" : "experimental-")}peer-skip-client-san-verification";

    public static string UpstreamRemedy(Version min) =>
        $"install etcd {min.ToString(2)} or later from https://github.com/etcd-io/etcd/releases as /usr/local/bin/etcd";

    internal static string Remedy(Distribution host)
    {
        var upstream = UpstreamRemedy(MinVersion);
        if (host.Codename is "focal" or "jammy" or "bullseye")
            return $"{upstream}; the package of {host.Name} is too old";
        if (host.Id != "fedora" && (host.IsLike("fedora") || host.IsLike("rhel")))
            return $"{upstream}; the base repositories of {host.Name} have no etcd";
        return host.InstallCommand(Tool.Etcd.Package) is { } command ? $"run '{command}', or {upstream}" : upstream;
    }

    /// <returns>Null: etcd is not installed, or reports no version.</returns>
    public static async Task<Version?> VersionAsync()
    {
        if (!Tool.Etcd.IsInstalled)
            return null;
        try
        {
            var result = await Launcher.RunAsync(Tool.Etcd, ["--version"], VersionTimeout, variables: EtcdProcess.Variables);
            return Version.TryParse(VersionLine().Match(result.Output).Groups[1].Value, out var version) ? version : null;
        }
        catch (IOException)
        {
            return null;
        }
    }

    [GeneratedRegex(@"etcd Version: (\d+\.\d+\.\d+)")]
    private static partial Regex VersionLine();
}
