using System.Collections;

namespace OverlayNet.Vip.Ingress;

/// <summary>Numbers a network's published ports on its uplink, where all addresses of the host share one set of ports. Pure.</summary>
public static class UplinkPorts
{
    /// <summary>
    /// A port keeps its published number, so that the operator's firewall rules match it. If a longer range or an earlier port has that
    /// number, it takes its target's number, or else the highest that is free.
    /// </summary>
    /// <returns>The first number of each; 0: there is no room.</returns>
    public static ushort[] Assign(IReadOnlyList<VipPort> ports)
    {
        var (tcp, udp) = (new BitArray(ushort.MaxValue + 1), new BitArray(ushort.MaxValue + 1));
        var order = Enumerable.Range(0, ports.Count).OrderByDescending(index => ports[index].Count).ToList();
        var numbers = new ushort[ports.Count];
        // Where the last search for a block of each size ended. There is none above.
        var searched = new Dictionary<(bool IsTcp, int Count), int>();
        foreach (var index in order)
            numbers[index] = Take(ports[index], ports[index].Published) ?? 0;
        foreach (var index in order.FindAll(index => numbers[index] == 0))
            numbers[index] = Take(ports[index], ports[index].Target) ?? Take(ports[index], HighestFree(ports[index])) ?? 0;
        return numbers;

        ushort? Take(VipPort port, int first)
        {
            var taken = port.Protocol == VipPort.Tcp ? tcp : udp;
            if (first == 0 || Enumerable.Range(first, port.Count).Any(number => taken[number]))
                return null;
            for (var number = first; number < first + port.Count; number++)
                taken[number] = true;
            return (ushort)first;
        }

        int HighestFree(VipPort port)
        {
            var size = (IsTcp: port.Protocol == VipPort.Tcp, port.Count);
            var (taken, free) = (size.IsTcp ? tcp : udp, 0);
            for (var number = searched.GetValueOrDefault(size, ushort.MaxValue); number > 0; number--)
            {
                free = taken[number] ? 0 : free + 1;
                if (free == port.Count)
                    return searched[size] = number;
            }
            return searched[size] = 0;
        }
    }
}
