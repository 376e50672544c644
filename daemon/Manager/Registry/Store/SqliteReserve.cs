using Microsoft.Data.Sqlite;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Registry.Store;

/// <summary>
/// Keeps free pages in the database and in its write-ahead log, so that small writes continue on a full disk. The holder of a floating
/// VIP renews its lease every second. Call the methods on the writer's thread, between transactions.
/// </summary>
internal sealed class SqliteReserve(SqliteConnection connection, string path)
{
    public const string KeptLogEnding = "-reserve";
    private const int Bytes = 1 << 20, LogHeaderBytes = 32;
    private volatile bool _isShort;

    /// <summary>The disk had no room for the last refill. Thread-safe.</summary>
    public bool IsShort => _isShort;

    /// <summary>Call before closing the database. SQLite deletes its log then, and a second name keeps the log's disk space.</summary>
    public static void KeepLogSpace(string path) => FileOps.TryLink(path + "-wal", path + KeptLogEnding);

    /// <summary>Call before opening the database. Gives it the kept space as an empty log, without freeing it in between.</summary>
    public static void ReuseLogSpace(string path)
    {
        var (kept, log) = (path + KeptLogEnding, path + "-wal");
        if (File.Exists(log) || !File.Exists(kept))
        {
            FileOps.Delete(kept);
            return;
        }
        // SQLite ignores a log without a valid header, and a new header's salt invalidates the old frames (sqlite.org/fileformat.html).
        try
        {
            using var file = File.OpenHandle(kept, FileMode.Open, FileAccess.Write);
            RandomAccess.Write(file, new byte[Math.Min(LogHeaderBytes, RandomAccess.GetLength(file))], 0);
            RandomAccess.FlushToDisk(file);
        }
        catch (IOException)
        {
            // A full copy-on-write file system cannot overwrite, so freeing the space is the only use for it.
            FileOps.Delete(kept);
            return;
        }
        FileOps.Rename(kept, log);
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
        if (!HasRoom(path))
        {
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

    /// <summary>Whether the disk of a database has space for the reserve.</summary>
    public static bool HasRoom(string path)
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
