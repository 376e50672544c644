namespace OverlayNet.Daemon.Registry.Store;

/// <summary>
/// How large a value of the registry may be. etcd takes 1.5 MiB in one request (--max-request-bytes) and has no way to write a value
/// in parts. Every store keeps to it, SQLite too: a registry with a larger object could never get a second manager.
/// </summary>
public static class ObjectSize
{
    /// <summary>What etcd takes in one request unless it is started otherwise.</summary>
    public const int MaxRequestBytes = 1536 * 1024;

    /// <summary>An object is written together with guards and index keys, which need their room in the request.</summary>
    public const int MaxBytes = MaxRequestBytes - (128 * 1024);

    /// <returns>Null: etcd takes each of them.</returns>
    public static string? Problem(IEnumerable<Put> content)
    {
        foreach (var put in content)
        {
            if (put.Value.Length > MaxBytes)
                return $"'{put.Key}' has {put.Value.Length} bytes, " +
                    $"but an object in etcd may have at most {MaxBytes} (max-request-bytes is {MaxRequestBytes})";
        }
        return null;
    }
}
