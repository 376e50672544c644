using OverlayNet.RuntimeTests.Tutorial;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Trixie;

public sealed class NewerTutorialCluster() : DockerCluster(OtherRoot.Trixie, [], nodes: 3);

/// <summary>The tutorial with a newer Docker; see <see cref="NewerDockerTests"/>.</summary>
[Trait("Category", "Soak")]
public sealed class NewerTutorialTests(NewerTutorialCluster cluster, ITestOutputHelper output)
    : TutorialScenarios(cluster, output), IClassFixture<NewerTutorialCluster>;
