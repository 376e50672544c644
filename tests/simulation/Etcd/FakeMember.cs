using OverlayNet.Daemon.Registry.Store.Etcd.Wire;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Simulation.Etcd;

/// <summary>What an etcd member has on its disk.</summary>
internal sealed record MemberData(ulong ClusterId, ulong MemberId, LogEntry Log, long Term = 0, bool IsDamaged = false);

/// <summary>One etcd process, from its start to its exit.</summary>
/// <param name="host">Its address, without a port.</param>
/// <param name="save">Writes its data to the disk.</param>
internal sealed class FakeMember(string host, string name, MemberData data, Action<MemberData> save)
{
    public string Host => host;

    public string Name => name;

    public string ClientUrl { get; init; } = $"https://{host}:7379";

    public Func<bool> IsDiskFull { get; init; } = () => false;

    public MemberData Data
    {
        get => data;
        set
        {
            save(data = value);
            Changed.Set();
        }
    }

    public ulong Id => data.MemberId;

    public LogEntry Log => data.Log;

    /// <summary>Set by each change of its data, its leader or its process.</summary>
    public ChangeSignal Changed { get; } = new();

    /// <summary>Null while it runs.</summary>
    public string? ExitReason { get; private set; }

    /// <summary>It has had a leader in this run. etcd answers no client before that.</summary>
    public bool IsReady { get; private set; }

    public FakeMember? Leader
    {
        get;
        set
        {
            if (field == value)
                return;
            (field, IsReady) = (value, IsReady || value is not null);
            Changed.Set();
        }
    }

    /// <summary>Since when it could be elected; null: it cannot.</summary>
    public long? CampaignStart { get; set; }

    /// <summary>As the leader: the last index that each member has confirmed.</summary>
    public Dictionary<ulong, long> Confirmed { get; } = [];

    public bool IsLearner => Log.Members.Find(member => member.ID == Id)?.IsLearner != false;

    public ResponseHeader Header => new() { ClusterId = data.ClusterId, MemberId = Id, Revision = Log.Revision };

    public void Exit(string reason)
    {
        (ExitReason, Leader) = (ExitReason ?? reason, null);
        Changed.Set();
    }
}
