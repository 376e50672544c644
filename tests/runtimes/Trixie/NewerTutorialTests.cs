using OverlayNet.RuntimeTests.Tutorial;
using Xunit.Abstractions;

namespace OverlayNet.RuntimeTests.Trixie;

/// <summary>The tutorial with a newer Docker; see <see cref="NewerDockerTests"/>.</summary>
[Trait("Category", "Soak")]
public sealed class NewerTutorialTests(NewerDockerCluster cluster, ITestOutputHelper output)
    : TutorialScenarios(cluster, output), IClassFixture<NewerDockerCluster>;
