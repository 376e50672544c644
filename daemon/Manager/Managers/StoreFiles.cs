using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;

namespace OverlayNet.Daemon.Managers;

/// <summary>Which store counts on this manager: its files in the state directory, and the store that is open on them.</summary>
/// <remarks>Every change of which store counts ends with the replacement of one file, which is what a crash finds.</remarks>
internal sealed class StoreFiles(string state)
{
    public const string DatabaseFile = "registry.db";

    /// <summary>Of a database that is being put together, in the place of which a crash leaves the old one.</summary>
    public const string RestoredEnding = ".restored";

    /// <summary>Null: SQLite.</summary>
    public StoreRecord? Record { get; private set; }

    /// <summary>Null until it is open.</summary>
    public StoreSwitch? Switch { get; private set; }

    /// <summary>Why the database or the record could not be read at the start; null: they could.</summary>
    public string? Damage { get; set; }

    public EtcdStore? Etcd => Switch?.Current as EtcdStore;

    public IEmbeddedStore? Database => Switch?.Current as IEmbeddedStore;

    public string DatabasePath => Path.Combine(state, DatabaseFile);

    /// <summary>Match this store's entries in the state directory.</summary>
    public string[] Patterns => Record is { } record ? [record.DataDirectory] : [DatabaseFile + "*", "etcd-*"];

    /// <summary>Some of the registry may be on this host's disk, usable or not.</summary>
    public bool Exist => Record is not null || Patterns.Any(pattern => Directory.EnumerateFileSystemEntries(state, pattern).Any());

    public void Load()
    {
        try
        {
            Record = StoreRecord.Load(state);
        }
        catch (InvalidDataException e)
        {
            Damage = e.Message;
        }
    }

    /// <param name="record">Null: the database counts from now on.</param>
    public void Commit(StoreRecord? record)
    {
        if (record is null)
            StoreRecord.Delete(state);
        else
            record.Save(state);
        (Record, Damage) = (record, null);
    }

    /// <summary>Puts a store in use, and closes the one before it.</summary>
    public async Task UseAsync(IRegistryStore store)
    {
        if (Switch is null)
            Switch = new StoreSwitch(store);
        else
            await Switch.Replace(store).DisposeAsync();
    }

    public async Task CloseAsync()
    {
        await Switch!.DisposeAsync();
        Switch = null;
    }

    public void RemoveDatabase()
    {
        foreach (var file in Directory.EnumerateFiles(state, DatabaseFile + "*"))
            File.Delete(file);
    }
}
