using OverlayNet.RuntimeTests.Docker;

namespace OverlayNet.RuntimeTests.Trixie;

/// <summary>A snap's mounts with Docker 26, or 28 with OVERLAYNET_DEBIAN=testing, which creates a namespace before it joins.</summary>
[Trait("Category", "Soak")]
public sealed class NewerDockerSnapTests(NewerDockerCluster cluster) : DockerSnapScenarios(cluster), IClassFixture<NewerDockerCluster>;
