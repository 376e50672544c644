using OverlayNet.RuntimeTests.Docker;

namespace OverlayNet.RuntimeTests.Trixie;

/// <summary>The lifecycle scenarios with the Docker of <see cref="NewerDockerTests"/>.</summary>
[Trait("Category", "Soak")]
public sealed class NewerDockerLifecycleTests(NewerDockerCluster cluster) : DockerLifecycleScenarios(cluster),
    IClassFixture<NewerDockerCluster>;
