using System.Buffers.Binary;
using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Overlay.PolicyChains;

namespace OverlayNet.Overlay;

/// <param name="To">An identity; 0 with an <paramref name="Outside"/> address.</param>
/// <param name="Age">Since the last packet that was judged.</param>
public sealed record KernelFlow(uint From, uint To, IPAddress? Outside, byte Protocol, int Port, bool Denied, TimeSpan Age);

/// <summary>Reads what the tables of a policy have learnt from traffic. Its methods throw <see cref="NetlinkException"/>.</summary>
public static class PolicyRecord
{
    /// <summary>How long the kernel remembers a flow after its last packet.</summary>
    public static TimeSpan Timeout => RecordTimeout;

    public static List<KernelFlow> Flows(NfTables kernel) =>
    [
        .. from record in new[] { Seen, Denied }
           from set in new (NfTable Table, string Name, bool IsOutside)[]
           {
               (PolicyFilter.Bridged, record, false), (PolicyFilter.Routed, record, false),
               (PolicyFilter.Routed, Of(record + RoutedPolicy.Out, false), true),
               (PolicyFilter.Routed, Of(record + RoutedPolicy.Out, true), true),
           }
           from element in kernel.Elements(set.Table, set.Name)
           let key = element.Key
           select new KernelFlow(BitConverter.ToUInt32(key), set.IsOutside ? 0 : BitConverter.ToUInt32(key, 4),
               set.IsOutside ? new IPAddress(key[4..^8]) : null, key[^8], BinaryPrimitives.ReadUInt16BigEndian(key.AsSpan(^4)),
               record == Denied, AgeOf(element)),
    ];

    /// <returns>Since a flow last found its set full; null: none has lately.</returns>
    public static TimeSpan? SinceOverflow(NfTables kernel) => new[] { PolicyFilter.Bridged, PolicyFilter.Routed }
        .SelectMany(table => kernel.Elements(table, Overflow)).Min(element => (TimeSpan?)AgeOf(element));

    /// <summary>Stops expecting the UDP replies of some flows, which a server could otherwise send for ever.</summary>
    /// <param name="isDenied">From the client's MAC, the server's MAC and the server's port.</param>
    public static void ForgetReplies(NfTables kernel, Func<MacAddress, MacAddress, int, bool> isDenied)
    {
        var denied = kernel.Elements(PolicyFilter.Bridged, BridgedPolicy.Replies).Select(element => element.Key).Where(key =>
            isDenied(MacAddress.Read(key.AsSpan(8)), MacAddress.Read(key), BinaryPrimitives.ReadUInt16BigEndian(key.AsSpan(16))));
        List<NfElement> elements = [.. denied.Select(key => NfElement.Of(BridgedPolicy.Replies, key))];
        new OwnedTable(PolicyFilter.Bridged).Change(kernel, [], elements);
    }

    private static TimeSpan AgeOf(NfElementInfo element) => RecordTimeout - (element.Expires ?? TimeSpan.Zero);
}
