using System.Globalization;
using OverlayNet.Contracts;
using static OverlayNet.Contracts.Durations;

namespace OverlayNet.Daemon.Registry;

/// <summary>A check as the words that <see cref="HealthSpecs.Parse"/> makes it of.</summary>
internal static class HealthWords
{
    /// <returns>Null: there is no check.</returns>
    public static List<string>? Of(HealthCheck? check)
    {
        if (check is null)
            return null;
        var words = new List<string> { check.Kind == CheckKind.Ttl
            ? $"ttl:{FormatPortable(check.IntervalMs)}" : HealthSpecs.Describe(check) };
        void Add(string setting, string? value, string? usual)
        {
            if (value != usual)
                words.Add($"{setting}={value}");
        }
        var usual = HealthSpecs.Parse(words, null)!;
        if (check.Kind != CheckKind.Ttl)
            Add("interval", FormatPortable(check.IntervalMs), FormatPortable(usual.IntervalMs));
        Add("timeout", FormatPortable(check.TimeoutMs), FormatPortable(Math.Min(usual.TimeoutMs, check.IntervalMs)));
        Add("failures", Number(check.Failures), Number(usual.Failures));
        Add("successes", Number(check.Successes), Number(usual.Successes));
        Add("method", check.Method, usual.Method);
        Add("host", check.Host, usual.Host);
        words.AddRange(check.Headers.Select(header => $"header={header}"));
        Add("status", check.Status, usual.Status);
        Add("body", check.Body, usual.Body);
        Add("verify", check.Verify ? "yes" : "no", usual.Verify ? "yes" : "no");
        Add("send", check.Send, usual.Send);
        Add("expect", check.Expect, usual.Expect);
        Add("hold", FormatPortable(check.HoldMs), FormatPortable(usual.HoldMs));
        Add("ramp", FormatPortable(check.RampMs), FormatPortable(usual.RampMs));
        Add("panic", Number(check.PanicPercent), Number(usual.PanicPercent));
        Add("shrink", Number(check.ShrinkPercent), Number(usual.ShrinkPercent));
        Add("eject", Number(check.EjectPercent), Number(usual.EjectPercent));
        Add("peers", Number(check.Peers), Number(usual.Peers));
        return words;
    }

    private static string Number(int value) => value.ToString(CultureInfo.InvariantCulture);
}
