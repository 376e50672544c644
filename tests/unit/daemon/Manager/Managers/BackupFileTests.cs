using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Managers;

public sealed class BackupFileTests
{
    [Fact]
    public async Task A_backup_gives_the_registry_it_was_taken_of()
    {
        await using var world = await RegistryFixture.StartAsync();
        await world.NetworkAsync("net", "10.1.0.0/24");
        await world.ServiceAsync("web", "net", "80");
        await world.EndpointAsync("web1", service: "web");
        var backup = BackupFile.Of(world.Store.Identity, await world.Store.RangeAsync(""), "n1", confirmed: true, DateTimeOffset.UnixEpoch);
        var path = world.Directory.File("registry.backup");
        backup.Save(path);
        var tried = BackupFile.Load(path).Try();
        Assert.Equal(world.Registry.Current.Endpoints.Values.Select(e => (e.Id, e.Address4)),
            tried.Endpoints.Values.Select(e => (e.Id, e.Address4)));
        Assert.Equal(world.Registry.Current.Revision, tried.Revision);
        Assert.Equal(["registry.backup"], Directory.GetFiles(world.Directory.Path, "*.backup*").Select(Path.GetFileName));

        var broken = backup with { Content = [.. backup.Content, new Put("node/x", "{"u8.ToArray())] };
        Assert.Throws<InvalidDataException>(broken.Try);
        Assert.Throws<InvalidDataException>((backup with { Content = [.. backup.Content, backup.Content[0]] }).Try);
    }

    [Fact]
    public async Task An_object_that_etcd_would_not_take_is_refused_when_it_is_written_also_without_etcd()
    {
        await using var world = await RegistryFixture.StartAsync();
        await world.NetworkAsync("net", "10.1.0.0/24");
        Task<Written<Service>> Create(string name, int labels) => world.Registry.Services.CreateAsync(new ServiceCreateRequest
        {
            Name = name,
            Network = "net",
            Labels = Enumerable.Range(0, labels).ToDictionary(i => $"label{i:d4}", _ => new string('x', 4000)),
        });
        await Create("large", 340);
        var revision = world.Registry.Current.Revision;
        var refused = await Assert.ThrowsAsync<RegistryException>(() => Create("larger", 400));
        Assert.Equal(400, refused.Status);
        Assert.Contains("max-request-bytes", refused.Error.Message, StringComparison.Ordinal);
        Assert.Equal(revision, world.Registry.Current.Revision);
        Assert.DoesNotContain(world.Registry.Current.Services.Values, service => service.Name == "larger");
    }
}
