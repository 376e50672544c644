using OverlayNet.Contracts.Routes;

namespace OverlayNet.UnitTests.Daemon.Api;

public sealed class ApiOperationTests
{
    private static readonly List<ApiOperation> Declared =
        [.. typeof(ApiOperation).Assembly.GetTypes().Where(type => type.Name.EndsWith("Api")).SelectMany(type => type.GetFields())
            .Select(field => field.GetValue(null)).OfType<ApiOperation>()];

    [Fact]
    public void Each_route_is_declared_once_and_its_bodies_have_JSON_metadata()
    {
        Assert.True(Declared.Count > 100);
        Assert.Distinct(Declared.Select(one => (one.Method, one.Path)));
        Assert.All(Declared, one => Assert.Equal(
            one.GetType().GenericTypeArguments, [one.Request?.Type ?? typeof(NoBody), one.Response?.Type ?? typeof(NoBody)]));
    }

    [Fact]
    public void A_target_escapes_values_and_leaves_out_empty_parameters() => Assert.Equal(
        "/v1/services/a%2F%7Bb%7D?network=x%26y",
        ServicesApi.Remove.For("a/{b}").With(("network", "x&y"), ("force", null)).Target);

    [Fact]
    public void A_parameter_that_the_route_does_not_declare_is_refused() =>
        Assert.Throws<ArgumentException>(() => NetworksApi.Remove.For("app").With(("force", "true")));
}
