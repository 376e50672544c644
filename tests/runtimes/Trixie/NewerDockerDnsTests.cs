using OverlayNet.RuntimeTests.Docker;
using OverlayNet.RuntimeTests.Harness;

namespace OverlayNet.RuntimeTests.Trixie;

public sealed class NewerDockerDnsCluster() : DockerDnsCluster(OtherRoot.Trixie);

/// <summary>DNS in the containers of a newer Docker. Optional, like <see cref="NewerDockerTests"/>.</summary>
[Trait("Category", "Soak")]
public sealed class NewerDockerDnsTests(NewerDockerDnsCluster cluster) : DockerDnsScenarios(cluster), IClassFixture<NewerDockerDnsCluster>;
