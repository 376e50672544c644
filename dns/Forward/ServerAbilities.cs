namespace OverlayNet.Dns.Forward;

/// <summary>
/// Something a server was found unable to do. Believed after several questions in a row that show it, so that one forged or
/// lost packet teaches nothing, and for a limited time, so that a repaired server is used in full again.
/// </summary>
internal sealed class Inability(TimeProvider time)
{
    private const int QueriesToBelieve = 3;
    private static readonly TimeSpan Believed = TimeSpan.FromMinutes(10);

    private readonly Lock _lock = new();
    private int _questions;
    private long? _since;

    public bool Holds
    {
        get
        {
            lock (_lock)
            {
                if (_since is { } since && time.GetElapsedTime(since) >= Believed)
                    (_since, _questions) = (null, 0);
                return _since is not null;
            }
        }
    }

    public void Shown()
    {
        lock (_lock)
        {
            if (++_questions >= QueriesToBelieve)
                _since ??= time.GetTimestamp();
        }
    }

    public void Refuted()
    {
        lock (_lock)
            (_since, _questions) = (null, 0);
    }
}

/// <summary>What one server was found unable to do. All of it starts as possible.</summary>
internal sealed class ServerAbilities(TimeProvider time)
{
    /// <summary>Questions with EDNS are refused or dropped, those without are answered.</summary>
    public Inability Edns { get; } = new(time);

    /// <summary>
    /// Names are known, or repeated, in lower case only. Taken from nothing but answers that TCP, or a second question where
    /// there is no TCP, confirmed: it costs the guard of random letter case.
    /// </summary>
    public Inability MixedCase { get; } = new(time);

    /// <summary>False: answers count without the guard of random letter case.</summary>
    public bool NeedsMixedCase { get; init; } = true;

    public bool UsesMixedCase => NeedsMixedCase && !MixedCase.Holds;

    /// <summary>Only TCP is answered.</summary>
    public Inability Udp { get; } = new(time);

    /// <summary>Only UDP is answered.</summary>
    public Inability Tcp { get; } = new(time);

    /// <summary>A name was found though it was asked for in capitals: an empty answer is then no matter of the letter case.</summary>
    public bool FindsMixedCase { get; set; }

    /// <summary>Whoever named the server wants it to be asked over TCP.</summary>
    public bool PrefersTcp { get; set; }

    /// <summary>How the next question is best put.</summary>
    /// <param name="dnssecOk">Signatures travel with EDNS only, so it is tried whatever was found.</param>
    public QuestionForm BestForm(bool dnssecOk) => new(PrefersTcp || Udp.Holds, dnssecOk || !Edns.Holds, UsesMixedCase);
}
