using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.UnitTests.Daemon.Api;

namespace OverlayNet.UnitTests.Daemon.Security;

public sealed class RejoinTests
{
    [Fact]
    public async Task A_member_stays_the_same_node_in_the_same_role()
    {
        await using var f = await ApiFixture.StartAsync();
        using var worker = await f.JoinAsync("w1", 11);

        var answer = await JoinAsync(f, NodeRole.Manager, csr => Rejoin.Prove(worker.Certificate, csr));

        Assert.Equal((worker.Membership.NodeId, NodeRole.Worker), (answer.NodeId, answer.Role));
        Assert.Equal(2, f.Registry.Current.Nodes.Count);
    }

    [Fact]
    public async Task A_token_alone_does_not_give_another_nodes_identity()
    {
        await using var f = await ApiFixture.StartAsync();
        using var worker = await f.JoinAsync("w1", 11);
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using var forged = new CertificateRequest(worker.Certificate.SubjectName, key, HashAlgorithmName.SHA256)
            .CreateSelfSigned(DateTimeOffset.UtcNow, DateTimeOffset.UtcNow.AddDays(1));

        Assert.Equal("invalid-proof", await CodeAsync(_ => Rejoin.Prove(worker.Certificate, "an earlier request")));
        Assert.Equal("invalid-proof",
            await CodeAsync(csr => Rejoin.Prove(forged, csr) with { Certificate = worker.Certificate.ExportCertificatePem() }));
        Assert.Equal("invalid-proof", await CodeAsync(_ => new IdentityProof("no certificate", "no signature")));
        Assert.Equal("name-taken", await CodeAsync(csr => Rejoin.Prove(forged, csr)));
        Assert.Equal("token-invalid", await CodeAsync(csr => Rejoin.Prove(f.Identity.Certificate, csr)));
        await f.Registry.Nodes.RemoveAsync("w1", force: true);
        Assert.Equal("already-member", await CodeAsync(csr => Rejoin.Prove(worker.Certificate, csr)));

        async Task<string> CodeAsync(Func<string, IdentityProof> prove) =>
            (await Assert.ThrowsAsync<RegistryException>(() => JoinAsync(f, NodeRole.Worker, prove))).Error.Code;
    }

    private static async Task<JoinResponse> JoinAsync(ApiFixture f, NodeRole token, Func<string, IdentityProof> prove)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var (secrets, csr) = (new ClusterSecrets(f.Store, TimeProvider.System), NodeKeys.CreateRequest(key, "other"));
        var tokens = await secrets.TokensAsync();
        return await new JoinService(f.Registry, secrets).JoinAsync(new JoinRequest
        {
            Token = token == NodeRole.Manager ? tokens.Manager : tokens.Worker,
            NodeName = "other",
            Address = new([192, 0, 2, 99]),
            Csr = csr,
            Previous = prove(csr),
        }, "test");
    }
}
