namespace OverlayNet.Vip.Vrrp;

/// <summary>The host, or another program on it such as keepalived, already has a virtual router's IP or MAC address.</summary>
public sealed class AddressConflictException(string message) : ArgumentException(message);
