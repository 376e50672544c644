using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Api;

/// <summary>What the handlers of a manager's routes need beside the request itself.</summary>
internal static class ManagerCall
{
    // Each is a header.
    private const int MaxWarnings = 10;

    extension(ApiCall call)
    {
        public ManagerApiServices Manager => (ManagerApiServices)call.Services;

        /// <exception cref="RegistryException">409: this node is a worker.</exception>
        public ClusterRegistry Registry => call.Manager.OwnRegistry ?? throw call.NotManager();

        /// <exception cref="RegistryException">409: this node is a worker.</exception>
        public ClusterSecrets Secrets => call.Manager.Secrets ?? throw call.NotManager();

        /// <exception cref="RegistryException">409: this node is a worker.</exception>
        public JoinService Join => call.Manager.Join ?? throw call.NotManager();

        /// <exception cref="RegistryException">409: this node is a worker.</exception>
        public HealthController Health => call.Manager.Health ?? throw call.NotManager();

        /// <exception cref="RegistryException">409: this node is a worker.</exception>
        public ManagerPart Part => call.Manager.Part ?? throw call.NotManager();

        /// <summary>Makes a change, and warns if unrelated services share a name in the catalog because of it.</summary>
        public async Task<T> WarnOfSharedNamesAsync<T>(Func<Task<T>> change)
        {
            var before = call.Registry.Current;
            var result = await change();
            foreach (var warning in CatalogRules.NewlyShared(before, call.Registry.Current).Take(MaxWarnings))
                call.Warn(warning);
            return result;
        }
    }
}
