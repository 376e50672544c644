using System.Globalization;

namespace OverlayNet.TestHarness;

/// <summary>
/// How soon the product reacted, beside its documented limit. A test shares the machine with others, so it only reports the time;
/// <c>bench/run reaction</c> runs these tests alone and compares.
/// </summary>
public static class Latency
{
    public static void Report(ITestOutputHelper output, string what, TimeSpan took, double limitSeconds) =>
        output.WriteLine(string.Create(CultureInfo.InvariantCulture, $"latency|{what}|{took.TotalSeconds:0.000}|{limitSeconds}"));
}
