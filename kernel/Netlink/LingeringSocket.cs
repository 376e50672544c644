using System.Diagnostics;

namespace OverlayNet.Kernel.Netlink;

/// <summary>A namespace's nftables socket, opened for a use and kept open until a moment after the last one
/// (<see cref="BackgroundCloser"/>).</summary>
public sealed class LingeringSocket(BackgroundCloser closer)
{
    private readonly Lock _gate = new();
    private NfTables? _open;
    private string? _identity;
    private long _lastUse;

    /// <summary>Runs one operation on the namespace's nftables.</summary>
    public T Use<T>(NetworkNamespace netns, Func<NfTables, T> operation)
    {
        lock (_gate)
        {
            // The path may stand for another namespace by now. The kernel's number of a namespace is not given again while we hold it.
            var current = netns.Identity;
            if (_open is not null && current != _identity)
                CloseNow();
            _open ??= NfTables.Open(netns);
            _identity = current;
            try
            {
                return operation(_open);
            }
            catch
            {
                // What is left unread in it is nobody's answer any more.
                CloseNow();
                throw;
            }
            finally
            {
                _lastUse = Stopwatch.GetTimestamp();
                if (_open is not null)
                    closer.Close(this, _lastUse);
            }
        }
    }

    /// <inheritdoc cref="Use{T}"/>
    public void Use(NetworkNamespace netns, Action<NfTables> operation) => Use(netns, kernel =>
    {
        operation(kernel);
        return true;
    });

    internal void CloseUnlessUsedSince(long use)
    {
        lock (_gate)
        {
            if (_lastUse == use)
                CloseNow();
        }
    }

    private void CloseNow()
    {
        _open?.Dispose();
        _open = null;
    }
}
