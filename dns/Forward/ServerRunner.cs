using System.Net.Sockets;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Dns.Forward;

/// <summary>Carries one server's part in a <see cref="ServerRace"/>: the questions its <see cref="ServerDialogue"/> wants, and the
/// replies.</summary>
/// <param name="query">What is asked.</param>
/// <param name="server">Who is asked.</param>
/// <param name="isProbe">The result is not recorded in the server's health, apart from its replies.</param>
/// <param name="context">The sockets, the clock and the timeouts.</param>
/// <param name="post">Takes replies, from any thread.</param>
/// <param name="end">Ends whatever is under way.</param>
internal sealed class ServerRunner(
    UpstreamQuery query, Upstream server, bool isProbe, ForwardContext context,
    Action<ServerRunner, QuestionForm, ServerReply> post, CancellationToken end) : IDisposable
{
    private const string Name = "dns questions";
    private readonly List<UdpQuestion> _waiting = [];
    private readonly long _begun = context.Time.GetTimestamp();
    private int _turn;
    private volatile bool _heard;

    // The first datagram is never sent again from its socket, so its answer shows that it was not lost.
    private UdpQuestion? _first;
    private QuestionForm? _unrepeated;
    private volatile bool _firstAnswered;

    public Upstream Server => server;

    public ServerDialogue Dialogue { get; private set; } = new(query, server.Abilities);

    /// <summary>As it was when the query began.</summary>
    public TimeoutPattern Timeouts { get; } = isProbe ? TimeoutPattern.None : server.Timeouts.PatternFor(query);

    public TimeSpan Age => context.Time.GetElapsedTime(_begun);

    /// <summary>
    /// How long to listen for an answer to the first datagram after the race has ended. A repeat may have overtaken it, which is no loss.
    /// </summary>
    public TimeSpan Linger => isProbe || _first is null || _firstAnswered || Dialogue.IsUseless ? TimeSpan.Zero
        : server.IsDown ? server.Wait - Age
        : _heard ? TimeSpan.FromTicks(Math.Max(server.Wait.Ticks, (context.SilenceTimeout - Age).Ticks))
        : (Timeouts == TimeoutPattern.None ? context.SilenceTimeout : context.PreferredTimeout) - Age;

    /// <summary>Puts the questions that are due.</summary>
    public void Ask()
    {
        while (Dialogue.TryNext(out var form))
        {
            server.Asked();
            if (form.Tcp)
                Supervisor.Begin(Name, server.Endpoint.ToString(), () => AskTcpAsync(form));
            else
                AskUdp(form);
        }
    }

    public void OnReply(QuestionForm form, ServerReply reply)
    {
        Dialogue.OnReply(form, reply);
        Ask();
    }

    public void OnSilence()
    {
        if (!isProbe && !_heard)
            server.Suspect(_begun);
        if (Dialogue is { IsUseless: true, Failure: null })
        {
            // The server refused the connection, and may be back by now.
            Dialogue = new ServerDialogue(query, server.Abilities);
        }
        else if (_unrepeated is { } form && !_firstAnswered)
        {
            Dialogue.OnSilence();
            AskUdp(form);
        }
        else
        {
            Dialogue.OnSilence();
            lock (_waiting)
            {
                if (_waiting.FindAll(question => question != _first) is [_, ..] others)
                    others[_turn++ % others.Count].SendAgain();
            }
        }

        _unrepeated = null;
        Ask();
    }

    /// <summary>Records the result in the server's health. Call it once, at the end.</summary>
    /// <param name="found">Some server has found the name, so a timeout here was not the name's fault.</param>
    public void Report(bool found)
    {
        if (!_heard)
            server.Unanswered();
        if (isProbe)
            return;
        if (Dialogue.Conclusion is not null)
            server.Answered(query);
        else if (Dialogue.Failure is not null)
            server.Rejected();
        if (!_heard)
            server.Suspect(_begun);
        if (_first is null || _firstAnswered || server.IsDown || !(_heard || found))
            return;
        if (!_heard && !Dialogue.IsUseless && !server.Losses.IsLossy
            && (Timeouts != TimeoutPattern.None || Age >= context.PreferredTimeout))
            server.Timeouts.TimedOut(query);
        else
            server.Losses.Lost(query);
        if (server.Losses.IsLossy)
            server.Probes.Start();
    }

    public void Dispose()
    {
        lock (_waiting)
        {
            foreach (var question in _waiting)
                question.Dispose();
            _waiting.Clear();
        }
    }

    private void AskUdp(QuestionForm form)
    {
        UdpQuestion? question = null;
        try
        {
            question = context.Client.OpenUdp(server.Endpoint, query, form);
            question.Send();
        }
        catch (SocketException)
        {
            question?.Dispose();
            post(this, form, new(ReplyKind.Unreachable, null, false));
            return;
        }

        if (_first is null)
            (_first, _unrepeated) = (question, form);
        lock (_waiting)
            _waiting.Add(question);
        Supervisor.Begin(Name, server.Endpoint.ToString(), () => ReceiveAsync(question, form));
    }

    private async Task ReceiveAsync(UdpQuestion question, QuestionForm form)
    {
        try
        {
            var reply = await context.Client.ReceiveUdpAsync(question, query, server.Endpoint.ToString(), end);
            _firstAnswered |= question == _first;
            Hear(question.Age);
            if (question == _first && !isProbe)
                server.Losses.Answered();
            post(this, form, reply);
        }
        catch (SocketException)
        {
            post(this, form, new(ReplyKind.Unreachable, null, false));
        }
        catch (Exception e) when (e is OperationCanceledException or ObjectDisposedException)
        {
            // The race is over.
        }

        lock (_waiting)
            _waiting.Remove(question);
        question.Dispose();
    }

    private async Task AskTcpAsync(QuestionForm form)
    {
        try
        {
            var reply = await context.Client.AskTcpAsync(server.Endpoint, query, form, end);
            Hear(null);
            post(this, form, reply);
        }
        catch (Exception e) when (e is SocketException or IOException)
        {
            post(this, form, new(ReplyKind.Unreachable, null, false));
        }
        catch (Exception e) when (e is OperationCanceledException or ObjectDisposedException)
        {
            // The race is over.
        }
    }

    private void Hear(TimeSpan? after)
    {
        _heard = true;
        // The answer is cached, but its client has given up. A server that is always this slow must count as down.
        if ((after ?? Age) > context.Options.ForwardTotal)
            return;
        server.Heard(after, isProbe);
        if (!isProbe)
            server.Timeouts.Answered(query);
    }
}
