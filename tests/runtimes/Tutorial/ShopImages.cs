using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Tutorial;

/// <summary>Stand-ins for the images of docs/examples/shop, with Debian's nginx, PostgreSQL and Python, so no registry is needed.</summary>
internal static class ShopImages
{
    public static readonly string Example = Path.Combine(Tree.Root, "docs", "examples", "shop");

    // What the official image's entry point does, as far as the example relies on it.
    private const string StartPostgres = """
        set -e
        data=/var/lib/postgresql/data
        mkdir -p /var/run/postgresql
        chown nobody $data /var/run/postgresql
        as='setpriv --reuid nobody --regid nogroup --clear-groups'
        if [ ! -e $data/PG_VERSION ]; then
            echo "$POSTGRES_PASSWORD" >/tmp/password
            $as initdb -D $data -U postgres --pwfile /tmp/password --auth md5 --no-sync
            echo 'host all all all md5' >>$data/pg_hba.conf
        fi
        exec $as postgres -D $data -c listen_addresses='*' -c jit=off
        """;

    private static readonly (string Name, string Command, string StopSignal)[] All =
    [
        ("nginx:alpine", """["nginx", "-g", "daemon off;"]""", "SIGQUIT"),
        ("postgres:17", """["sh", "/start-postgres"]""", "SIGINT"),
        ("shop-app:1", """["python3", "/app.py"]""", "SIGTERM"),
        ("shop-app:2", """["python3", "/app.py"]""", "SIGTERM"),
    ];

    public static void Import(IReadOnlyList<DockerHost> hosts)
    {
        var root = Commands.Run(TimeSpan.FromMinutes(15), "bash", Tree.Library("debian-root"), "shop").Succeeded().Text;
        var work = Directory.CreateTempSubdirectory("overlaynet-shop-").FullName;
        try
        {
            File.WriteAllText($"{work}/start-postgres", StartPostgres);
            File.Copy($"{Example}/app/app.py", $"{work}/app.py");
            Directory.CreateDirectory($"{work}/usr/local/bin");
            foreach (var program in new[] { "wget", "nc" })
                File.CreateSymbolicLink($"{work}/usr/local/bin/{program}", "/bin/busybox");
            Commands.Run("tar", "-cf", $"{work}/root.tar", "--exclude=libLLVM*", "--exclude=libz3*", "--exclude=bitcode",
                "--exclude=./var/lib/apt", "--exclude=./usr/share/doc", "--exclude=./usr/share/locale", "--exclude=perl*",
                    "--exclude=./dev/*",
                "-C", root, ".", "-C", work, "./start-postgres", "./app.py", "./usr/local/bin").Succeeded();
            Import(hosts[0], $"{work}/root.tar");
            // As if from a registry. The application's images are left for the deployment to copy.
            hosts[0].Run("save", "--output", $"{work}/images.tar", "shop-base", "nginx:alpine", "postgres:17");
            Parallel.ForEach(hosts.Skip(1), host => host.Run("load", "--input", $"{work}/images.tar"));
        }
        finally
        {
            Directory.Delete(work, recursive: true);
        }
    }

    private static void Import(DockerHost host, string tar)
    {
        host.Run("import", "--change", $"ENV PATH=/usr/lib/postgresql/15/bin:{Tree.SystemPath}", tar, "shop-base");
        foreach (var (name, command, signal) in All)
        {
            var container = host.Run("create", "--stop-signal", signal, "shop-base", "true").Text;
            host.Run("commit", "--change", $"CMD {command}", container, name);
            host.Run("rm", container);
        }
    }
}
