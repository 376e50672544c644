namespace OverlayNet.Dns.Forward;

/// <summary>
/// What to ask one server next about one question, from what it said and left unsaid so far. Without sockets and clock: whoever
/// carries the questions takes them from <see cref="TryNext"/>, says what came back, and that time passes.
/// </summary>
internal sealed class ServerDialogue
{
    /// <summary>Times a question is put to a server in new words; what is merely sent again does not count.</summary>
    private const int MaxQueries = 12;

    /// <summary>Times a server that reports failure is asked in all.</summary>
    private const int MaxFailures = 3;

    /// <summary>Spells of silence, some two seconds in all, after which a doubtful answer is as good as it gets.</summary>
    private const int MaxDoubt = 5;

    /// <summary>Seconds that an incomplete set of records is kept.</summary>
    private const uint PartialTtl = 5;

    private readonly UpstreamQuery _query;
    private readonly ServerAbilities _abilities;
    private readonly QuestionForm _first;
    private readonly Queue<QuestionForm> _next = [];
    private int _questions;
    private int _silences;
    private int _doubts;
    private int _failures;
    private bool _heardUdp;
    private bool _udpRefused;
    private bool _ednsRefused;
    private bool _tcpAsked;
    private bool _noTcp;

    // Answers that are not conclusive by themselves: absence said to capitals, a set cut off, an answer in other letters than
    // the question's, one to a question without the guard of letter case.
    private ForwardedAnswer? _absent;
    private ForwardedAnswer? _partial;
    private ForwardedAnswer? _wrongCase;
    private ForwardedAnswer? _lowerCase;

    public ServerDialogue(UpstreamQuery query, ServerAbilities abilities)
    {
        _query = query;
        _abilities = abilities;
        _noTcp = abilities.Tcp.Holds;
        Ask(_first = abilities.BestForm(query.DnssecOk));
    }

    /// <summary>The answer, once there is one that can be relied on.</summary>
    public ForwardedAnswer? Conclusion { get; private set; }

    /// <summary>An error or a referral, for want of anything better.</summary>
    public ForwardedAnswer? Failure { get; private set; }

    /// <summary>It failed or is not there: another server is to be asked.</summary>
    public bool IsUseless { get; private set; }

    /// <summary>It answered, and is asked again only to be sure.</summary>
    public bool IsDoubtful => (_absent ?? _partial ?? _wrongCase ?? _lowerCase) is not null;

    public bool TryNext(out QuestionForm form) => _next.TryDequeue(out form);

    /// <summary>Time passed, and nothing conclusive came. What is under way may be sent again besides.</summary>
    public void OnSilence()
    {
        if (IsDoubtful)
        {
            if (++_doubts >= MaxDoubt)
            {
                GiveUpTcp();
                Settle();
            }

            return;
        }

        var plainAt = _query.DnssecOk && !_abilities.Edns.Holds ? 3 : 1;
        _silences++;
        if (_silences == plainAt && _first is { Edns: true, Tcp: false })
            Ask(_first with { Edns = false });
        else if (_silences == 1 && _first.Tcp)
            Ask(_first with { Tcp = false });
        else if (_silences == 2 && !_noTcp)
            AskTcp();
    }

    /// <summary>
    /// Asks a server once more that failed: without EDNS, then in lower case, as simpler clients would. False: that is enough.
    /// </summary>
    public bool TryAgain()
    {
        if (Failure is null || _failures >= MaxFailures)
            return false;
        IsUseless = false;
        Ask(_failures == 1 ? _first with { Edns = false } : _first with { MixedCase = false });
        return !IsUseless;
    }

    public void OnReply(QuestionForm form, ServerReply reply)
    {
        if (Conclusion is not null)
            return;
        _heardUdp |= !form.Tcp && reply.Kind != ReplyKind.Unreachable;
        if (reply.Kind == ReplyKind.Answer)
        {
            OnAnswer(form, reply.Answer!, reply.WasMixed);
            return;
        }

        if (form.Tcp)
        {
            GiveUpTcp();
            if (IsDoubtful)
                Settle();
            else if (_heardUdp || _udpRefused)
                Fail(null);
            return;
        }

        if (reply.Kind == ReplyKind.Truncated)
            _partial ??= reply.Answer ?? ForwardedAnswer.Failure(Rcode.ServFail);
        else if (reply.Kind == ReplyKind.WrongCase)
            _wrongCase ??= reply.Answer;
        else if (reply.Kind == ReplyKind.Unreachable)
            _udpRefused = true;
        if (!_noTcp)
            AskTcp();
        else if (IsDoubtful)
            Settle();
        else
            Fail(null);
    }

    private void OnAnswer(QuestionForm form, ForwardedAnswer answer, bool wasMixed)
    {
        if (form.Edns && answer.Rcode is Rcode.FormErr or Rcode.NotImp or Rcode.BadVers)
        {
            _ednsRefused = true;
            Ask(form with { Edns = false });
        }
        else if (answer.Rcode is not (Rcode.NoError or Rcode.NxDomain) || answer.IsReferral)
        {
            if (_absent is not null)
                Conclusion = _absent;
            else
                Fail(answer);
        }
        else if (answer.Answers == 0 && wasMixed && MayBeMatterOfCase(answer))
        {
            // Absence is believed at the second word; presence, which somebody could gain by, must then be confirmed.
            _absent ??= answer;
            Ask(form with { MixedCase = false });
        }
        else if (form.Tcp || form.MixedCase || answer.Answers == 0 || !_abilities.UsesMixedCase)
        {
            Conclude(form, answer, wasMixed);
        }
        else
        {
            OnUnguardedAnswer(form, answer);
        }
    }

    /// <summary>
    /// An answer over UDP without the guard of letter case: TCP decides, and only where there is none, a second question.
    /// </summary>
    private void OnUnguardedAnswer(QuestionForm form, ForwardedAnswer answer)
    {
        if (_lowerCase is not null && _noTcp)
        {
            _abilities.MixedCase.Shown();
            Conclude(form, answer, wasMixed: false);
            return;
        }

        _lowerCase ??= answer;
        if (_noTcp)
            Settle();
        else
            AskTcp();
    }

    private bool MayBeMatterOfCase(ForwardedAnswer answer) =>
        answer.Rcode == Rcode.NxDomain || answer.Authorities == 0 || !_abilities.FindsMixedCase;

    /// <summary>Makes the best of doubtful answers that TCP will not decide.</summary>
    private void Settle()
    {
        if (_absent is not null && _lowerCase is null)
            Conclusion = _absent;
        else if (_partial is { Answers: > 0 })
            Conclusion = _partial with { IsPartial = true, Ttl = Math.Min(_partial.Ttl, PartialTtl) };
        else
            Ask(new QuestionForm(Tcp: false, _first.Edns && !_ednsRefused, MixedCase: false));
    }

    private void Conclude(QuestionForm form, ForwardedAnswer answer, bool wasMixed)
    {
        Conclusion = answer;
        if (form.Edns)
            _abilities.Edns.Refuted();
        else if (_first.Edns && (_ednsRefused || !form.Tcp))
            _abilities.Edns.Shown();
        if (form.Tcp)
        {
            _abilities.Tcp.Refuted();
            if (!_heardUdp)
                _abilities.Udp.Shown();
            // The same records over TCP: the server itself said them, nobody guessed.
            if ((_wrongCase ?? _lowerCase) is { Answers: > 0 } doubted && doubted.HasRecordsOf(answer))
                _abilities.MixedCase.Shown();
        }
        else
        {
            _abilities.Udp.Refuted();
        }

        if (wasMixed && answer.Answers > 0)
        {
            _abilities.FindsMixedCase = true;
            _abilities.MixedCase.Refuted();
        }
    }

    private void Fail(ForwardedAnswer? answer)
    {
        _failures++;
        Failure ??= answer;
        IsUseless = true;
    }

    private void GiveUpTcp()
    {
        if (_tcpAsked && !_noTcp && _heardUdp)
            _abilities.Tcp.Shown();
        _noTcp |= _tcpAsked;
    }

    /// <summary>No letter case is needed where nobody can answer in the server's place.</summary>
    private void AskTcp()
    {
        if (!_tcpAsked)
            Ask(new QuestionForm(Tcp: true, _first.Edns && !_ednsRefused, MixedCase: false));
    }

    private void Ask(QuestionForm form)
    {
        if (_questions++ >= MaxQueries)
        {
            IsUseless = true;
            return;
        }

        _tcpAsked |= form.Tcp;
        _next.Enqueue(form);
    }
}
