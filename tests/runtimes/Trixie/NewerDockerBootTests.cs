using OverlayNet.RuntimeTests.Docker;

namespace OverlayNet.RuntimeTests.Trixie;

/// <summary>Restarts without a manager, with Docker 26, or 28 with OVERLAYNET_DEBIAN=testing.</summary>
[Trait("Category", "Soak")]
public sealed class NewerDockerBootTests(NewerDockerCluster cluster) : DockerBootScenarios(cluster), IClassFixture<NewerDockerCluster>;
