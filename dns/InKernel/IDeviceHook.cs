namespace OverlayNet.Dns.InKernel;

/// <summary>A program at the ingress of one device. It runs for as long as some process holds <see cref="Fd"/>.</summary>
internal interface IDeviceHook : IDisposable
{
    int Fd { get; }

    /// <summary>False once the device has gone, or another program has removed the hook.</summary>
    bool IsAttached { get; }

    /// <summary>Stops the program now, whoever else holds the descriptor.</summary>
    void Detach();
}
