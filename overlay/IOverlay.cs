using OverlayNet.Kernel;

namespace OverlayNet.Overlay;

/// <summary>A node's part of the overlay networks, as whoever applies sees it.</summary>
public interface IOverlay
{
    /// <summary>Repairs every difference between the configuration and the kernel.</summary>
    /// <returns>What was different, what could not be repaired, and how each endpoint fares.</returns>
    /// <exception cref="KernelException">The host's own namespace cannot be read; nothing else ends the pass.</exception>
    OverlayReport Apply(OverlayConfig config);

    /// <summary>
    /// Makes the kernel reflect <paramref name="after"/> where it differs from <paramref name="before"/>, the configuration that was
    /// applied last: a network that is the same object in both is not looked at, and differences of the tables are written
    /// without reading them back. What somebody else changed is repaired within <paramref name="compare"/> only.
    /// </summary>
    /// <inheritdoc cref="Apply"/>
    OverlayReport ApplyChange(OverlayConfig before, OverlayConfig after, OverlayScope? compare = null);

    /// <summary>Names every difference and changes nothing. Below something that is missing, nothing further can be compared.</summary>
    /// <inheritdoc cref="Apply"/>
    OverlayReport Plan(OverlayConfig config);
}
