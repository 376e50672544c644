using OverlayNet.TestHarness.KernelDns;

namespace OverlayNet.ClusterTests.Dns;

public sealed class ClsactAnswersTests() : ClsactAnswersContract(tcx: false);
