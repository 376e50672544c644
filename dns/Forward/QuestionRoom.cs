namespace OverlayNet.Dns.Forward;

/// <summary>
/// Room for questions that upstreams are asked at the same time, each of which has sockets. Who finds none waits for it, in turn
/// with other clients: a burst of names is late, not lost, and one client's dead names do not keep others waiting.
/// </summary>
/// <param name="total">For all clients together.</param>
/// <param name="perClient">For one address.</param>
/// <param name="timeout">Whoever waited longer is no longer waited for.</param>
/// <param name="time">The clock.</param>
internal sealed class QuestionRoom(int total, int perClient, TimeSpan timeout, TimeProvider time)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<ClientAddress, Client> _clients = [];

    /// <summary>Those with questions that wait for nothing but room in all.</summary>
    private readonly Queue<Client> _next = [];
    private int _taken;
    private long _refused;

    /// <summary>Questions that found no room in time.</summary>
    public long Refused => Interlocked.Read(ref _refused);

    /// <returns>False: there was no room in time. Else <see cref="Leave"/> follows.</returns>
    public Task<bool> EnterAsync(ClientAddress address)
    {
        lock (_lock)
        {
            if (!_clients.TryGetValue(address, out var client))
                _clients[address] = client = new Client(address);
            var waiting = new Waiting(time.GetTimestamp());
            client.Waiting.Enqueue(waiting);
            Admit(client);
            return waiting.Admitted.Task;
        }
    }

    public void Leave(ClientAddress address)
    {
        lock (_lock)
        {
            var client = _clients[address];
            client.Taken--;
            _taken--;
            Admit(client);
            ForgetIdle(client);
        }
    }

    private void Admit(Client changed)
    {
        Line(changed);
        while (_taken < total && _next.TryDequeue(out var client))
        {
            client.IsNext = false;
            var waiting = client.Waiting.Dequeue();
            var inTime = time.GetElapsedTime(waiting.Since) < timeout;
            if (inTime)
            {
                client.Taken++;
                _taken++;
            }
            else
            {
                Interlocked.Increment(ref _refused);
            }

            waiting.Admitted.SetResult(inTime);
            Line(client);
            ForgetIdle(client);
        }
    }

    private void Line(Client client)
    {
        if (client.IsNext || client.Waiting.Count == 0 || client.Taken >= perClient)
            return;
        client.IsNext = true;
        _next.Enqueue(client);
    }

    private void ForgetIdle(Client client)
    {
        if (client is { Taken: 0, Waiting.Count: 0 })
            _clients.Remove(client.Address);
    }

    private sealed class Client(ClientAddress address)
    {
        public ClientAddress Address => address;

        public Queue<Waiting> Waiting { get; } = [];

        public int Taken { get; set; }

        public bool IsNext { get; set; }
    }

    private sealed record Waiting(long Since)
    {
        public TaskCompletionSource<bool> Admitted { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
