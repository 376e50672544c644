using OverlayNet.Contracts;
using OverlayNet.Daemon.Diagnosis;

namespace OverlayNet.UnitTests.Daemon.Diagnosis;

public sealed class PartWatchTests
{
    [Fact]
    public void A_part_is_reported_from_its_second_failure_until_its_first_success()
    {
        var samples = new Queue<string[]>([["disk", "agent"], ["disk", "dns", "agent"], ["dns"], []]);
        var reported = new List<string>();
        var watch = new PartWatch(() => [.. samples.Dequeue().Select(name => new PartStatus { Name = name, Ok = false })],
            names => reported.Add(string.Join(' ', names)));

        while (samples.Count > 0)
            watch.Sample();

        Assert.Equal(["", "disk", "dns", ""], reported);
    }
}
