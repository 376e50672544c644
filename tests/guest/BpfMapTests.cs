using OverlayNet.Kernel.Bpf;

namespace OverlayNet.GuestTests;

/// <summary>The guest's kernel refills a map's stock of entries only at a timer tick, so a quick writer finds it empty.</summary>
public sealed class BpfMapTests
{
    [Fact]
    public void A_hash_map_takes_entries_faster_than_the_kernel_provides_them()
    {
        using var map = BpfMap.Create(new BpfMapShape(BpfMapType.Hash, "test", 4, 4, 1000, BpfMapFlags.NoPreallocation));
        int[] numbers = [.. Enumerable.Range(0, 1000)];

        map.SetAll<int, int>(numbers.AsSpan(..500), numbers.AsSpan(..500));
        foreach (var number in numbers[500..])
            map.Set(number, number);

        Assert.Equal(numbers, map.Entries<int, int>().Select(entry => entry.Value).Order());
    }
}
