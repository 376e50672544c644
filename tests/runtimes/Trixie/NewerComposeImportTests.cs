using OverlayNet.RuntimeTests.Docker;

namespace OverlayNet.RuntimeTests.Trixie;

/// <summary>Imported Compose projects on the newer Docker.</summary>
[Trait("Category", "Soak")]
public sealed class NewerComposeImportTests(NewerDockerCluster cluster)
    : ComposeImportScenarios(cluster), IClassFixture<NewerDockerCluster>;
