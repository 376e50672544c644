using System.Globalization;
using System.Net;
using System.Text;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>Where a manager's etcd listens, and with which certificate.</summary>
/// <param name="Name">The member's name: the node's id.</param>
/// <param name="Quota">Bytes that its data may grow to.</param>
public sealed record EtcdPlace(string State, string Name, IPAddress Address, int ClientPort, int PeerPort, long Quota = 4L << 30,
    IPAddress? LocalAddress = null)
{
    public static EtcdPlace Of(DaemonOptions options, Membership self) =>
        new(options.State, self.NodeId, self.Address, options.EtcdClientPort, options.EtcdPeerPort, options.StoreQuota, self.LocalAddress);

    /// <summary>With the address to listen on, which differs behind a 1:1 NAT.</summary>
    public EtcdPlace OnHost() => this with { Address = LocalAddress ?? Address };

    public string ClientUrl => $"https://{HostPort.Format(Address, ClientPort)}";

    public string PeerUrl => $"https://{HostPort.Format(Address, PeerPort)}";

    public string CertificateFile => Path.Combine(State, "identity", "node.pem");

    public string AuthorityFile => Path.Combine(State, "identity", "ca.pem");

    public IEnumerable<string> TlsFlags =>
    [
        // Workers have certificates of the same CA; only a manager's has this name.
        "--client-cert-auth", "--trusted-ca-file", AuthorityFile, "--cert-file", CertificateFile, "--key-file",
        CertificateFile,
        "--client-cert-allowed-hostname", CertificateAuthority.ManagerName,
        "--peer-client-cert-auth", "--peer-trusted-ca-file", AuthorityFile, "--peer-cert-file", CertificateFile,
        "--peer-key-file", CertificateFile,
        "--peer-cert-allowed-hostname", CertificateAuthority.ManagerName,
        "--enable-grpc-gateway=false",
    ];
}

/// <summary>
/// This manager's etcd: a child that outlives the daemon. A killed daemon leaves it running, and the next one finds it by its pid and
/// start time: a second process on the same data would hang without a word.
/// </summary>
/// <param name="currentPlace">Its address changes when the only manager moves.</param>
public sealed class EtcdProcess(Func<EtcdPlace> currentPlace)
{
    private const string PidFile = "etcd.pid", LogFile = "etcd.log", TrustFile = "etcd.trust";
    private const string DataFlag = "--data-dir";
    private static readonly TimeSpan StopGrace = TimeSpan.FromSeconds(5);

    /// <summary>What every etcd gets in its environment: 3.4 refuses to start on arm64 without it.</summary>
    internal static readonly (string, string)[] Variables = [("ETCD_UNSUPPORTED_ARCH", "arm64")];

    public EtcdLog Log { get; } = new(Path.Combine(currentPlace().State, LogFile));

    /// <summary>The process that is recorded and lives; null: none.</summary>
    public int? Running
    {
        get
        {
            try
            {
                var parts = File.ReadAllText(Path.Combine(currentPlace().State, PidFile)).Split(' ', StringSplitOptions.TrimEntries);
                var pid = int.Parse(parts[0], CultureInfo.InvariantCulture);
                return ProcessTable.StartTime(pid) == parts[1] ? pid : null;
            }
            catch (Exception e) when (e is IOException or FormatException or IndexOutOfRangeException)
            {
                return null;
            }
        }
    }

    public string DataPath(StoreRecord record) => Path.Combine(currentPlace().State, record.DataDirectory);

    /// <summary>Starts it unless it runs. What a daemon that was killed has left running on other data of this manager's ends first: it has
    /// the ports.</summary>
    /// <exception cref="RegistryStoreException">etcd is missing or too old.</exception>
    public async Task StartAsync(StoreRecord record)
    {
        var data = DataPath(record);
        var own = All().Where(process => process.Data == data).Select(process => process.Pid).ToList();
        var adopted = Running is { } known && own.Contains(known) ? known : own.FirstOrDefault();
        foreach (var pid in All().Select(process => process.Pid).Union(Running is { } last ? [last] : []).Where(pid => pid != adopted)
            .ToList())
            await ProcessTable.StopAsync(pid, StopGrace);
        if (adopted != 0)
        {
            if (Running != adopted)
                Remember(adopted);
            return;
        }
        var anySource = EtcdProgram.AnyPeerSourceFlag(await EtcdProgram.RequireAsync());
        var log = Path.Combine(currentPlace().State, LogFile);
        FileOps.CreateDirectory(data, FileOps.PrivateDirectory);
        FileOps.Write(Path.Combine(currentPlace().State, TrustFile),
            TrustBundle.Hash(TrustBundle.Parse(File.ReadAllText(currentPlace().AuthorityFile))), FileOps.Private);
        Remember(Launcher.StartDetached(Tool.Etcd, Flags(record, currentPlace()).Append(anySource), log, Variables));
    }

    /// <summary>The CAs it trusts (<see cref="TrustBundle.Hash"/>): those there were when it was started, since it reads its own
    /// certificate again but not these. Empty: unknown.</summary>
    public string Trust
    {
        get
        {
            try
            {
                return File.ReadAllText(Path.Combine(currentPlace().State, TrustFile));
            }
            catch (IOException)
            {
                return "";
            }
        }
    }

    /// <summary>Ends it, gently first: a leader hands over.</summary>
    public async Task StopAsync()
    {
        foreach (var pid in All().Select(process => process.Pid).Union(Running is { } known ? [known] : []).ToList())
            await ProcessTable.StopAsync(pid, StopGrace);
        File.Delete(Path.Combine(currentPlace().State, PidFile));
    }

    private IEnumerable<string> Flags(StoreRecord record, EtcdPlace place) =>
    [
        "--name", place.Name,
        DataFlag, DataPath(record),
        "--listen-client-urls", place.OnHost().ClientUrl, "--advertise-client-urls", place.ClientUrl,
        "--listen-peer-urls", place.OnHost().PeerUrl, "--initial-advertise-peer-urls", place.PeerUrl,
        "--initial-cluster", record.InitialCluster, "--initial-cluster-state", record.InitialState, "--initial-cluster-token", record.Token,
        .. place.TlsFlags, "--pre-vote", "--heartbeat-interval", "100", "--election-timeout", "1000",
        "--auto-compaction-mode", "periodic", "--auto-compaction-retention", "1h", "--quota-backend-bytes",
        place.Quota.ToString(CultureInfo.InvariantCulture),
        "--max-txn-ops", EtcdStore.MaxOperations.ToString(CultureInfo.InvariantCulture),
        // Lets a learner join while a voter is down, which then need not be removed first. EtcdUpkeep checks every removal itself.
        "--strict-reconfig-check=false",
        "--logger", "zap", "--log-outputs", "stderr", "--log-level", "warn",
    ];

    private void Remember(int pid) => WholeFile.Replace(Path.Combine(currentPlace().State, PidFile),
        Encoding.ASCII.GetBytes($"{pid.ToString(CultureInfo.InvariantCulture)} {ProcessTable.StartTime(pid)}\n"));

    /// <summary>Every etcd on data of this manager's, by its command line: a daemon may be killed between a start and its record.</summary>
    private IEnumerable<(int Pid, string Data)> All()
    {
        foreach (var (pid, commandLine) in ProcessTable.All("cmdline"))
        {
            var words = commandLine.Split('\0');
            var flag = Array.IndexOf(words, DataFlag);
            if (flag > 0 && words[flag + 1].StartsWith(Path.Combine(currentPlace().State, "etcd-"), StringComparison.Ordinal))
                yield return (pid, words[flag + 1]);
        }
    }
}
