using Microsoft.Data.Sqlite;

namespace OverlayNet.Daemon.Registry.Store;

/// <summary>
/// Keeps free pages in the database and in its write-ahead log, so that small writes continue on a full disk. The holder of a floating
/// VIP renews its lease every second. Call the methods on the writer's thread, between transactions.
/// </summary>
internal sealed class SqliteReserve(SqliteConnection connection)
{
    private const int Bytes = 1 << 20;
    private volatile bool _isShort;

    /// <summary>The disk had no room for the last refill. Thread-safe.</summary>
    public bool IsShort => _isShort;

    public void RefillIfLow()
    {
        if (_isShort || Convert.ToInt64(SqliteSchema.Scalar(connection,
            "SELECT freelist_count * page_size FROM pragma_freelist_count(), pragma_page_size()"), null) < Bytes * 3 / 4)
            Refill();
    }

    /// <summary>Also grows the log, which SQLite deletes when the database is closed and otherwise never shrinks.</summary>
    public void Refill()
    {
        // Separate transactions: SQLite does not write pages that are freed by the transaction that filled them.
        _isShort = !TryExecute($"INSERT OR REPLACE INTO meta VALUES ('reserve', zeroblob({Bytes}))");
        _isShort |= !TryExecute("DELETE FROM meta WHERE name = 'reserve'");
        _isShort |= !TryRestartLog();
    }

    /// <summary>Moves the log's content into the database, so that the next transaction reuses the log from its start.</summary>
    public bool TryRestartLog() => TryExecute("PRAGMA wal_checkpoint(RESTART)");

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
