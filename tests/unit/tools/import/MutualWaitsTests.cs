namespace OverlayNet.UnitTests.Tools.Import;

/// <summary>Compose services that need each other to become healthy.</summary>
public sealed class MutualWaitsTests : ImportFixture
{
    private const string Check = "healthcheck: {test: ready}";

    [Theory]
    [InlineData("healthcheck: {test: 'wget http://n2/'}", "healthcheck: {test: 'wget http://n1/'}")]
    [InlineData($"image: etcd, command: 'a=http://n1:2380,b=http://n2:2380', {Check}",
        $"image: etcd, environment: {{PEERS: 'n1:2380,n2:2380'}}, {Check}")]
    [InlineData($"image: minio, command: 'http://n{{1...2}}/data', {Check}", $"image: minio, command: 'http://n{{1...2}}/data', {Check}")]
    public async Task Peers_get_no_service_and_keep_their_ports(string first, string second)
    {
        var (cluster, notes, overrides) = await ImportPair($"{first}, ports: ['8080:80']", second);

        Assert.DoesNotMatch(@"\bn[12]\b", cluster);
        Assert.Contains("client", cluster, StringComparison.Ordinal);
        Assert.Contains("service 'n1' gets no service VIP", notes, StringComparison.Ordinal);
        Assert.DoesNotMatch("ports|hostname|overlaynet.service: \"n", overrides);
    }

    [Theory]
    [InlineData($"image: a, command: 'n2:80', {Check}", $"image: b, command: 'n1:80', {Check}", true)]
    [InlineData($"image: a, command: 'n2:80', {Check}", $"image: a, command: 'n1:80', {Check}", true)]
    [InlineData("healthcheck: {test: 'wget n2'}, labels: [overlaynet.service=n1]", "healthcheck: {test: 'wget n1'}", false)]
    [InlineData($"image: a, command: 'n2:80', {Check}", $"image: a, {Check}", false)]
    [InlineData($"image: a, command: 'n2:80', {Check}", "image: a, command: 'n1:80'", false)]
    [InlineData($"image: a, command: 'n2:80', {Check}", "image: a, command: 'n1:80', healthcheck: {disable: true}", false)]
    [InlineData($"image: a, command: 'n2:80', {Check}", "image: a, command: 'n1:80', healthcheck: {test: [NONE]}", false)]
    public async Task Others_keep_their_services(string first, string second, bool hasNote)
    {
        var (cluster, notes, _) = await ImportPair(first, second);

        Assert.All(["n1", "n2"], name => Assert.Contains(name, cluster, StringComparison.Ordinal));
        Assert.Equal(hasNote, notes.Contains("use each other as hosts", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("command: 'mongosh --host n1 init.js', depends_on: [n1]", true)]
    [InlineData("command: 'mongosh --host n1 init.js', depends_on: {n1: {condition: service_healthy}}", false)]
    [InlineData("command: 'serve --host n1', restart: always", false)]
    public async Task A_job_that_may_have_to_run_before_a_check_passes_gets_a_note(string job, bool hasNote)
    {
        var (_, notes, _) = await ImportPair(Check, job);

        Assert.Equal(hasNote, notes.Contains("service 'n2' cannot reach 'n1' until", StringComparison.Ordinal));
    }

    private async Task<(string Cluster, string Notes, string Overrides)> ImportPair(string first, string second)
    {
        var client = "client: {healthcheck: {test: 'wget http://n1/'}}";
        var (cluster, notes) = await Import("compose",
            Write("shop/compose.yaml", $"services: {{n1: {{{first}}}, n2: {{{second}}}, {client}}}"),
            "--override", PathOf("shop/compose.override.yaml"));
        return (cluster, notes, await File.ReadAllTextAsync(PathOf("shop/compose.override.yaml")));
    }
}
