using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

public sealed class LimitsTests
{
    private static readonly Dictionary<string, Action<int>> Inputs = new()
    {
        ["ports"] = count => PortSpecs.Parse(Many(count, ""), PublishMode.Ingress),
        ["names"] = count => Names.Labels("aliases", Many(count, "a")),
        ["labels"] = count => Names.UserLabels(Many(count, "k").ToDictionary(key => key)),
        ["characters"] = count => HealthSpecs.Parse(["exec:".PadRight(count, 'x')], null),
        ["bytes in a string"] = count => Parse($"\"scheduler\":\"{new string('x', count)}\"", strict: true),
        ["entries in a list"] = count => Parse($"\"ports\":[\"{string.Join("\",\"", Many(count, ""))}\"]", strict: true),
        ["fields"] = count => Parse(string.Join(',', Many(count - 2, "f").Select(field => $"\"{field}\":0")), strict: false),
    };

    [Theory]
    [InlineData("ports", 4096)]
    [InlineData("names", 1024)]
    [InlineData("labels", 1024)]
    [InlineData("characters", 16384)]
    [InlineData("bytes in a string", 65536)]
    [InlineData("entries in a list", 16384)]
    [InlineData("fields", 256)]
    public void The_limit_is_accepted_and_one_more_is_refused_by_its_name(string unit, int max)
    {
        Inputs[unit](max);

        var refusal = Assert.Throws<RegistryException>(() => Inputs[unit](max + 1));

        Assert.Equal((400, "over-limit"), (refusal.Status, refusal.Error.Code));
        Assert.Contains($"{max} {unit}", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_refusal_repeats_only_the_beginning_of_a_long_value()
    {
        var error = Assert.Throws<RegistryException>(() => Names.Label("name", new string('x', 10_000))).Error;

        Assert.InRange(error.Message.Length + error.Value!.Length, 100, 1000);
    }

    private static List<string> Many(int count, string prefix) => [.. Enumerable.Range(1, count).Select(number => prefix + number)];

    private static void Parse(string fields, bool strict) => RequestBody.Parse(
        Encoding.UTF8.GetBytes($"{{\"name\":\"web\",\"network\":\"app\",{fields}}}"), OverlayNetJson.Default.ServiceCreateRequest, strict);
}
