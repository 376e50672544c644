using Microsoft.Data.Sqlite;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Registry.Store;

/// <summary>
/// Keeps free pages in the database and in its write-ahead log, so that small writes continue on a full disk. The holder of a floating
/// VIP renews its lease every second. Call the methods on the writer's thread, between transactions.
/// </summary>
internal sealed class SqliteReserve(SqliteConnection connection, string path)
{
    private const int Bytes = 1 << 20, LogIndexBytes = 32 << 10;
    private volatile bool _isShort;

    /// <summary>The disk had no room for the last refill. Thread-safe.</summary>
    public bool IsShort => _isShort;

    /// <summary>Keeps the log's disk space while the database is closed. One for the directory: a restore renames databases.</summary>
    public static string PlaceholderOf(string path) => Path.Combine(Path.GetDirectoryName(path)!, "registry.db-reserve");

    /// <summary>Call after closing the database. SQLite has deleted the log and its index, and cannot open it without them.</summary>
    public static void CreatePlaceholder(string path)
    {
        try
        {
            FileOps.EnsurePrivate(PlaceholderOf(path));
            FileOps.TryAllocate(PlaceholderOf(path), Bytes + LogIndexBytes);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The next start reports what is wrong with the disk.
        }
    }

    public void RefillIfLow()
    {
        if (_isShort || Convert.ToInt64(SqliteSchema.Scalar(connection,
            "SELECT freelist_count * page_size FROM pragma_freelist_count(), pragma_page_size()"), null) < Bytes * 3 / 4)
            Refill();
    }

    /// <summary>Also grows the log, which SQLite deletes when the database is closed and otherwise never shrinks.</summary>
    public void Refill()
    {
        // A transaction that fits into the log but not into the database would block the log until there is space.
        if (!HasRoom())
        {
            if (!_isShort)
                FileOps.TryAllocate(path + "-wal", Bytes);
            _isShort = true;
            return;
        }
        // Separate transactions: SQLite does not write pages that are freed by the transaction that filled them.
        _isShort = !TryExecute($"INSERT OR REPLACE INTO meta VALUES ('reserve', zeroblob({Bytes}))");
        _isShort |= !TryExecute("DELETE FROM meta WHERE name = 'reserve'");
        _isShort |= !TryRestartLog();
    }

    /// <summary>Moves the log's content into the database, so that the next transaction reuses the log from its start.</summary>
    public bool TryRestartLog() => TryExecute("PRAGMA wal_checkpoint(RESTART)");

    private bool HasRoom()
    {
        try
        {
            return new DriveInfo(Path.GetFullPath(path)).AvailableFreeSpace >= 3 * Bytes;
        }
        catch (IOException)
        {
            return false;
        }
    }

    private bool TryExecute(string sql)
    {
        try
        {
            SqliteSchema.Execute(connection, sql);
            return true;
        }
        catch (SqliteException)
        {
            // The next real write reports what is wrong with the disk.
            return false;
        }
    }
}
