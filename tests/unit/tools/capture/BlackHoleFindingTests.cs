using System.Buffers.Binary;
using static OverlayNet.UnitTests.Tools.Capture.Traffic;

namespace OverlayNet.UnitTests.Tools.Capture;

/// <summary>A connection whose server sends 100 bytes, and then full-sized segments.</summary>
public sealed class BlackHoleFindingTests
{
    private const uint Stalled = 101, Later = Stalled + 14000;

    [Theory]
    [InlineData("10.10.0.", "10.10.0.6:80")]
    [InlineData("fd00::", "[fd00::6]:80")]
    public void Behind_the_hole_a_small_packet_shows_the_gap(string prefix, string server) =>
        Opened(prefix).See(4000, Reply(prefix, Ack, Later)).Until(6000).Expect($"warning tcp.mtu-black-hole {server}");

    [Fact]
    public void Before_the_hole_the_first_large_segment_is_retransmitted_in_vain() =>
        Retransmitted().Until(3000).Expect("warning tcp.mtu-black-hole 10.10.0.6:80");

    [Fact]
    public void Data_that_is_acknowledged_in_the_end_has_arrived()
    {
        Retransmitted().See(900, Acknowledgement("10.10.0.", Stalled + 1348)).Until(3000).Expect();
        Opened().See(5, Reply("10.10.0.", Ack, Later)).See(6, Acknowledgement("10.10.0.", Later)).Until(3000).Expect();
    }

    [Fact]
    public void Loss_after_a_large_segment_has_arrived_is_no_black_hole() => Opened().See(5, Reply("10.10.0.", Ack, Stalled, 1400))
        .See(6, Acknowledgement("10.10.0.", Stalled + 1400)).See(7, Reply("10.10.0.", Ack, Later)).Until(3000).Expect();

    [Fact]
    public void A_gap_just_before_a_reset_or_the_end_of_the_capture_proves_nothing()
    {
        Opened().See(5, Reply("10.10.0.", Ack, Later)).Until(500).Expect();
        Opened().See(5, Reply("10.10.0.", Ack, Later)).See(6, Reply("10.10.0.", Rst, Later)).Until(3000).Expect();
    }

    private static Traffic Opened(string prefix = "10.10.0.") => new Traffic()
        .See(0, Frames.Tcp($"{prefix}5", $"{prefix}6", 40000, 80, Syn, 0)).See(1, Reply(prefix, SynAck, 0))
        .See(2, Acknowledgement(prefix, 1)).See(3, Reply(prefix, PushAck, 1, 100)).See(4, Acknowledgement(prefix, Stalled));

    private static Traffic Retransmitted() => new[] { 5, 210, 620 }
        .Aggregate(Opened(), (traffic, ms) => traffic.See(ms, Reply("10.10.0.", Ack, Stalled, 1400)));

    private static byte[] Reply(string prefix, byte flags, uint sequence, int bytes = 0) =>
        WithAcknowledgement(prefix, Frames.Tcp($"{prefix}6", $"{prefix}5", 80, 40000, flags, sequence, new byte[bytes]), 1);

    private static byte[] Acknowledgement(string prefix, uint next) =>
        WithAcknowledgement(prefix, Frames.Tcp($"{prefix}5", $"{prefix}6", 40000, 80, Ack, 1), next);

    private static byte[] WithAcknowledgement(string prefix, byte[] frame, uint next)
    {
        BinaryPrimitives.WriteUInt32BigEndian(frame.AsSpan(14 + (prefix.Contains(':') ? 40 : 20) + 8), next);
        return frame;
    }
}
