using System.Globalization;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Which network of the cluster each of Docker's networks is. On disk, since Docker tells its network's id at the creation
/// and never again, also not after a restart. The entry of a removed network stays while stopped containers refer to it.
/// </summary>
internal sealed class NetworkBindings
{
    private const string FileName = "docker-networks.json";

    /// <summary>Raised when an older release would misread the file. One that knows no format takes it for a network that Docker has
    /// removed, and forgets it.</summary>
    private const int Format = 1;
    private const string FormatKey = "format";

    /// <summary>Docker lists a network only some time after its driver has made it.</summary>
    private static readonly TimeSpan SettleTime = TimeSpan.FromSeconds(30);
    private readonly Dictionary<string, long> _boundAt = [];
    private readonly TimeProvider _time;
    private readonly StateFile<Dictionary<string, string>> _file;
    private readonly Lock _gate = new();
    private volatile Dictionary<string, string> _networks;

    /// <param name="state">The daemon's state directory.</param>
    public NetworkBindings(string state, TimeProvider time)
    {
        _time = time;
        _file = new(Path.Combine(state, FileName), PluginJson.Default.DictionaryStringString, IfDamaged.SetAside, IfDiskRefuses.Throw)
        { Format = (Format, FormatOf), Time = time };
        _networks = _file.Read() ?? [];
        _networks.Remove(FormatKey);
        // Docker and the registry say between them what was in it: see NetworkMirror.
        if (_file.Damage is var (error, keptAs))
            Damage = $"{error.Message}. The file is kept as {keptAs} and is rebuilt from Docker and the cluster state";
    }

    /// <summary>Why the file of the daemon before this one is not used, and where it is kept; null: it is, or there was none.</summary>
    public string? Damage { get; }

    /// <summary>Ids of Docker's networks, each with the id of the cluster's.</summary>
    public IReadOnlyDictionary<string, string> All => _networks;

    /// <returns>The id of the cluster's network, or null.</returns>
    public string? Find(string dockerNetworkId) => _networks.GetValueOrDefault(dockerNetworkId);

    public void Bind(string dockerNetworkId, string networkId)
    {
        lock (_gate)
        {
            if (_networks.GetValueOrDefault(dockerNetworkId) != networkId)
                Save(new Dictionary<string, string>(_networks) { [dockerNetworkId] = networkId });
            _boundAt[dockerNetworkId] = _time.GetTimestamp();
        }
    }

    /// <summary>Whether Docker must know a network by now.</summary>
    public bool IsSettled(string dockerNetworkId)
    {
        lock (_gate)
            return !_boundAt.TryGetValue(dockerNetworkId, out var at) || _time.GetElapsedTime(at) > SettleTime;
    }

    /// <summary>Docker is removing the network, so its absence from Docker's list is not a delay.</summary>
    public void Settle(string dockerNetworkId)
    {
        lock (_gate)
            _boundAt.Remove(dockerNetworkId);
    }

    public void Unbind(string dockerNetworkId)
    {
        lock (_gate)
        {
            if (_networks.ContainsKey(dockerNetworkId))
                Save(_networks.Where(entry => entry.Key != dockerNetworkId).ToDictionary());
        }
    }

    private static int FormatOf(Dictionary<string, string> content) =>
        !content.TryGetValue(FormatKey, out var format)
            ? 1
            : int.TryParse(format, NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? number : int.MaxValue;

    private void Save(Dictionary<string, string> networks)
    {
        _file.Write(new(networks) { [FormatKey] = Format.ToString(CultureInfo.InvariantCulture) });
        _networks = networks;
    }
}
