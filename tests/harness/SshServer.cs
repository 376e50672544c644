namespace OverlayNet.TestHarness;

/// <summary>A real sshd in a test's network namespace, with keys of its own, and an <c>ssh</c> that is configured for it.</summary>
public sealed class SshServer : IDisposable
{
    private readonly List<BackgroundProcess> _servers = [];

    /// <param name="settings">Further lines of sshd_config.</param>
    public SshServer(string netns, params string[] settings)
    {
        // sshd refuses to start without its privilege separation directory.
        Directory.CreateDirectory("/run/sshd");
        foreach (var key in new[] { "host", "client" })
            Commands.Run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", $"{Folder}/{key}").Succeeded();
        File.WriteAllLines($"{Folder}/sshd_config",
            [$"HostKey {Folder}/host", $"AuthorizedKeysFile {Folder}/client.pub", "AuthenticationMethods publickey", "StrictModes no",
                "PidFile none"]);
        File.WriteAllText($"{Folder}/known_hosts", $"* {File.ReadAllText($"{Folder}/host.pub")}");
        File.WriteAllLines($"{Folder}/ssh_config",
            [$"IdentityFile {Folder}/client", "IdentityAgent none", $"UserKnownHostsFile {Folder}/known_hosts", "BatchMode yes",
                "KexAlgorithms curve25519-sha256"]);
        File.WriteAllText($"{Folder}/ssh", $"#!/bin/sh\nexec /usr/bin/ssh -F {Folder}/ssh_config \"$@\"\n");
        Commands.Run("chmod", "755", $"{Folder}/ssh").Succeeded();
        Commands.Run("chown", "-R", "nobody", Folder).Succeeded();
        AlsoIn(netns, settings);
    }

    /// <summary>Belongs to the user nobody.</summary>
    public string Folder { get; } = Directory.CreateTempSubdirectory("overlaynet-test-ssh-").FullName;

    /// <summary>The argument of <c>env</c> with which a client finds that <c>ssh</c>.</summary>
    public string ClientPath => $"PATH={Folder}:{Tree.SystemPath}";

    /// <summary>Starts a further sshd with the same keys.</summary>
    public void AlsoIn(string netns, params string[] settings)
    {
        var file = $"{Folder}/sshd_config-{netns}";
        File.WriteAllLines(file, [.. File.ReadLines($"{Folder}/sshd_config"), .. settings]);
        _servers.Add(BackgroundProcess.In(netns, "/usr/sbin/sshd", "-D", "-e", "-f", file).Says("listening on ::"));
    }

    public void Dispose()
    {
        _servers.ForEach(server => server.Dispose());
        Scratch.Remove(Folder);
    }
}
