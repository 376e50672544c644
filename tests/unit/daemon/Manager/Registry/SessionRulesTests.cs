using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>Who is a node when several say that they are it.</summary>
public sealed class SessionRulesTests
{
    private const string Here = "boot1/8:1/42", CopiedHere = "boot1/8:1/77", AfterReboot = "boot2/8:1/42";
    private static readonly SessionRules Rules = new(TimeSpan.FromSeconds(30));

    /// <summary>The node's seventh session.</summary>
    private static readonly NodeSession Known = new() { Id = "seventh", Number = 7, Place = Here, StartedMs = 100_000 };

    [Theory]
    // Killed and started again at once, over and over; also when it was killed before it could write its number down, or with an older
    // state put back.
    [InlineData(Here, 200_000, 7, true, 0.01, 0, nameof(SessionVerdict.Next))]
    [InlineData(Here, 200_000, 6, true, 0.01, 0, nameof(SessionVerdict.Next))]
    [InlineData(Here, 200_000, 1, false, 0.01, 0, nameof(SessionVerdict.Next))]
    // A word of the run before, which was under way.
    [InlineData(Here, 50_000, 6, true, 0.01, 0, nameof(SessionVerdict.Undecided))]
    // The machine was restarted, however fast.
    [InlineData(AfterReboot, 5_000, 7, true, 20, 0, nameof(SessionVerdict.Next))]
    [InlineData(AfterReboot, 5_000, 6, true, 20, 0, nameof(SessionVerdict.Next))]
    [InlineData(AfterReboot, 5_000, 7, true, 2, 1, nameof(SessionVerdict.Undecided))]
    [InlineData(AfterReboot, 5_000, 7, true, 3, 2, nameof(SessionVerdict.Next))]
    // Its disk runs in another machine, or it has another address: a little later.
    [InlineData(AfterReboot, 5_000, 7, false, 20, 10, nameof(SessionVerdict.Undecided))]
    [InlineData(AfterReboot, 5_000, 7, false, 30, 20, nameof(SessionVerdict.Next))]
    // A backup of its state, on the same machine and on another.
    [InlineData(CopiedHere, 200_000, 2, true, 3, 0, nameof(SessionVerdict.Next))]
    [InlineData(AfterReboot, 5_000, 2, true, 20, 0, nameof(SessionVerdict.Undecided))]
    [InlineData(AfterReboot, 5_000, 2, true, 30, 0, nameof(SessionVerdict.Next))]
    // A copy of a machine that runs: whoever it copied is heard again and again.
    [InlineData(CopiedHere, 200_000, 7, false, 0.5, 0, nameof(SessionVerdict.Undecided))]
    [InlineData(CopiedHere, 200_000, 7, false, 0.5, 3, nameof(SessionVerdict.Undecided))]
    [InlineData(CopiedHere, 200_000, 7, false, 0.5, 4, nameof(SessionVerdict.Copy))]
    [InlineData(AfterReboot, 5_000, 7, true, 0.5, 4, nameof(SessionVerdict.Copy))]
    public void Who_lives_is_the_node(string place, long startedMs, long number, bool atHome, double silence, double asking,
        string verdict) => Assert.Equal(
            verdict,
            Rules.Judge(Known, new NodeSession { Id = "another", Number = number, Place = place, StartedMs = startedMs }, atHome,
                TimeSpan.FromSeconds(silence), TimeSpan.FromSeconds(asking)).ToString());

    [Fact]
    public void Who_has_the_session_keeps_it_and_who_was_found_to_be_a_copy_stays_one()
    {
        Assert.Equal(SessionVerdict.Current, Rules.Judge(Known, Known with { Number = 3 }, false, TimeSpan.Zero, TimeSpan.FromHours(1)));
        Assert.Equal(SessionVerdict.Copy,
            Rules.Judge(Known, new NodeSession { Id = "copy", Number = 7, Place = Here, StartedMs = 900_000, Copy = true }, true,
                TimeSpan.FromDays(1), TimeSpan.Zero));
        // A daemon of a release that says nothing was there before.
        Assert.Equal(SessionVerdict.Next, Rules.Judge(null, Known, false, TimeSpan.Zero, TimeSpan.Zero));
    }
}
