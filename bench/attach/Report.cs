using System.Globalization;
using System.Text.Json.Nodes;

namespace OverlayNet.Bench.Attach;

/// <summary>Milliseconds: the attach call itself; from its return to the name, and to the VIP, on the slowest of the nodes.</summary>
internal readonly record struct Sample(double Attach, double Name, double Vip)
{
    public double Both => Math.Max(Name, Vip);
}

internal static class Report
{
    public static void Print(Subject current, Subject released, string release, bool json)
    {
        var (samples, withDeadUpstream) = (current.WithLiveUpstream, current.WithDeadUpstream);
        (string Name, double Value)[] ratios =
        [
            ("attach call", Ratio(sample => sample.Attach)),
            ("until both serve on all nodes", Ratio(sample => sample.Attach + sample.Both)),
        ];
        (string Name, double[] Values)[] rows =
        [
            ("attach call", [.. samples.Select(sample => sample.Attach)]),
            ("name answers on all nodes", [.. samples.Select(sample => sample.Name)]),
            ("vip balances on all nodes", [.. samples.Select(sample => sample.Vip)]),
            ("both, after the call returned", [.. samples.Select(sample => sample.Both)]),
            ("attach call, dead upstream", [.. withDeadUpstream.Select(sample => sample.Attach)]),
            ("both, dead upstream", [.. withDeadUpstream.Select(sample => sample.Both)]),
            ($"attach call, {release}", [.. released.WithLiveUpstream.Select(sample => sample.Attach)]),
        ];
        if (json)
        {
            var report = new JsonObject { ["benchmark"] = "attach", ["runs"] = samples.Count };
            foreach (var (name, value) in ratios)
                report[$"{name} / {release}"] = value;
            foreach (var (name, values) in rows)
                report[name] = new JsonObject
                {
                    ["p50Ms"] = Quantile(values, 0.5),
                    ["p99Ms"] = Quantile(values, 0.99),
                    ["maxMs"] = Math.Round(values.Max(), 2),
                };
            Console.WriteLine(report.ToJsonString());
            return;
        }
        foreach (var (name, value) in ratios)
            Console.WriteLine(string.Create(CultureInfo.InvariantCulture, $"{name,-32} {value,8:F2} times the median of {release}"));
        Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"{"ms, " + samples.Count + " runs, three nodes",-32} {"p50",8} {"p99",8} {"max",8}"));
        foreach (var (name, values) in rows)
            Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
                $"{name,-32} {Quantile(values, 0.5),8:F1} {Quantile(values, 0.99),8:F1} {values.Max(),8:F1}"));

        double Ratio(Func<Sample, double> time) => Math.Round(Median(current, time) / Median(released, time), 2);

        static double Median(Subject subject, Func<Sample, double> time) =>
            Quantile([.. subject.WithLiveUpstream.Concat(subject.WithDeadUpstream).Select(time)], 0.5);
    }

    private static double Quantile(double[] values, double quantile)
    {
        var sorted = values.Order().ToArray();
        return Math.Round(sorted[Math.Min(sorted.Length - 1, (int)Math.Ceiling(quantile * sorted.Length) - 1)], 2);
    }
}
