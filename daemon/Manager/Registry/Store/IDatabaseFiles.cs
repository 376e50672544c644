namespace OverlayNet.Daemon.Registry.Store;

/// <summary>Opens and creates the files of embedded stores.</summary>
internal interface IDatabaseFiles
{
    /// <inheritdoc cref="SqliteStore.Open"/>
    IEmbeddedStore Open(string path, bool mustExist = false);

    /// <summary>Creates a closed database with the content of another store; when that fails, nothing of it stays.</summary>
    /// <exception cref="RegistryStoreException">There is one already, or the disk refuses.</exception>
    Task CreateAsync(string path, StoreIdentity identity, IEnumerable<Put> content, CancellationToken cancel);
}

internal sealed class SqliteFiles(TimeProvider time, ILoggerFactory loggers) : IDatabaseFiles
{
    public IEmbeddedStore Open(string path, bool mustExist = false) => SqliteStore.Open(Options(path), mustExist);

    public async Task CreateAsync(string path, StoreIdentity identity, IEnumerable<Put> content, CancellationToken cancel) =>
        await (await SqliteStore.CreateAsync(Options(path), identity, content, cancel)).DisposeAsync();

    private SqliteStoreOptions Options(string path) => new() { Path = path, Time = time, Logger = loggers.CreateLogger<SqliteStore>() };
}
