using System.Globalization;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Diagnosis.Readings;

/// <summary>Counters of a network namespace, from /proc/net. One that the kernel lacks is 0.</summary>
internal static class KernelCounters
{
    public static long ReversePathDrops(NetworkNamespace netns) => Read(netns, "netstat").Chunk(2).Where(pair => pair.Length == 2)
        .SelectMany(pair => pair[0].Zip(pair[1])).Where(counter => counter.First == "IPReversePathFilter")
        .Sum(counter => long.Parse(counter.Second, CultureInfo.InvariantCulture));

    /// <summary>New connections that were dropped, because another one has the same addresses and ports after NAT.</summary>
    public static long ConntrackClashes(NetworkNamespace netns) => Read(netns, "stat/nf_conntrack") is [var names, .. var processors]
        ? processors.SelectMany(values => names.Zip(values)).Where(counter => counter.First == "insert_failed")
            .Sum(counter => long.Parse(counter.Second, NumberStyles.HexNumber, CultureInfo.InvariantCulture))
        : 0;

    private static string[][] Read(NetworkNamespace netns, string name) => Array.ConvertAll(
        netns.Run(() => $"/proc/thread-self/net/{name}" is var path && File.Exists(path) ? File.ReadAllLines(path) : []),
        line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries));
}
