using OverlayNet.GuestTests.Framework;
using OverlayNet.TestHarness.KernelDns;

namespace OverlayNet.GuestTests;

/// <summary>In-kernel DNS answers with the verifier and the hooks of Debian 12's Linux 6.1.</summary>
[Collection(GuestKernel.Stock)]
public sealed class StockKernelAnswersTests() : ClsactAnswersContract(tcx: Environment.OSVersion.Version < new Version(6, 6));
