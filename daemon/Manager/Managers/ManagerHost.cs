using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Managers;

/// <summary>What a manager uses of its host, apart from the state directory. The simulation replaces all of it.</summary>
internal sealed record ManagerHost(INodeTransport Transport, IEtcdHost Etcd, IDatabaseFiles Databases, TimeProvider Time,
    ILoggerFactory Loggers);
