namespace OverlayNet.Daemon.Registry;

/// <summary>
/// The keepalive of an idle watch stream, to be sent together with the next heartbeat's answer. That halves the writes of a manager with
/// thousands of agents. Thread-safe.
/// </summary>
internal sealed class PendingKeepalive
{
    private volatile Func<byte[]>? _line;
    private volatile bool _wasTaken;

    /// <summary>The agent's <see cref="HeartbeatPause"/>.</summary>
    public TimeSpan Pause { get; set; }

    public void Offer(Func<byte[]> line) => (_wasTaken, _line) = (false, line);

    /// <returns>Whether it was sent since <see cref="Offer"/>.</returns>
    public bool Withdraw()
    {
        _line = null;
        return _wasTaken;
    }

    /// <summary>The caller must be the stream's only writer until it has sent the result, or a newer change could overtake it.</summary>
    /// <returns>Empty: none is offered.</returns>
    public byte[] Take()
    {
        if (_line is not { } line)
            return [];
        _wasTaken = true;
        return line();
    }
}
