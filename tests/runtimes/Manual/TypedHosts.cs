using OverlayNet.RuntimeTests.Package;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Manual;

/// <summary>Three hosts of a bare Debian on one network, and somebody who types on them what the manual says.</summary>
internal sealed class TypedHosts : IDisposable
{
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(4);

    /// <summary>Types the lines of a file, each of which begins with what is to come of it. What goes on in the background is
    /// noted.</summary>
    public const string Typist = """
        cd /root
        # Who is asked whether to go on says yes.
        exec >>said 2>&1 < <(yes 2>/dev/null)
        trap 'jobs -p >>jobs' EXIT
        while read -r wanted line <&9; do
            for ((try = 0; try < 100; try++)); do
                echo "$HOSTNAME\$ $line" >said
                # What a background job prints is not the output of a later command.
                if [[ $line =~ \&(\ +#.*)?$ ]]; then eval "$line" 9<&- &>>background; else eval "$line" 9<&-; fi
                code=$?
                # A server that has just been started, and a floating address that rests or has no holder yet, are tried again.
                [[ $code != 0 && $wanted = done && $line =~ curl|nslookup|floating-vip ]] || break
                sleep 0.2
            done
            [[ $wanted = done && $code = 0 || $wanted = refused && $code != 0 ]] || { echo "exit code $code, wanted: $wanted"; exit 1; }
        done 9<lines
        """;

    /// <summary>What a page has made goes, so that the next one finds a cluster with nothing in it.</summary>
    private const string Clear = """
        [ ! -s jobs ] || kill $(cat jobs)
        rm -f jobs
        until [ -z "$(overlaynet network ls --quiet)" ]; do
            overlaynet vip ls --quiet | xargs --no-run-if-empty -n 1 overlaynet vip update --egress ''
            for kind in vip endpoint service network; do overlaynet $kind ls --quiet | xargs --no-run-if-empty -n 1 overlaynet $kind rm; done
        done
        ip netns ls | grep -v '^on-' | cut -d' ' -f1 | xargs --no-run-if-empty -n 1 ip netns del
        cmp -s settings /etc/overlaynet/overlaynetd.yaml || { cp settings /etc/overlaynet/overlaynetd.yaml; systemctl restart overlaynetd; }
        """;

    private const string RemoveContainers = """
        ! command -v docker || docker ps --all --quiet | xargs --no-run-if-empty docker rm --force
        ! mountpoint /var/lib/containers || podman rm --all --force --time 0
        """;

    private readonly Cluster _network = Cluster.Lay(0);
    private readonly BackgroundProcess _nameServer;
    private readonly SystemdMachine[] _machines;
    private string _joinCommand = "false # no join command was printed";

    public TypedHosts(string suite)
    {
        _nameServer = BackgroundProcess.In(_network.Outside, "dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--no-resolv",
            "--no-hosts", "--no-daemon", "--bind-interfaces",
            $"--listen-address={Cluster.OutsideAddress}", $"--address=/outside.example/{Cluster.OutsideAddress}");
        _machines = [.. Enumerable.Range(1, 3).AsParallel().AsOrdered().Select(number => SystemdMachine.On(_network, number, suite))];
        foreach (var machine in _machines)
        {
            File.WriteAllText(machine.Root + "/etc/resolv.conf", $"nameserver {Cluster.OutsideAddress}\n");
            File.WriteAllText(machine.Root + "/root/.curlrc", "silent\nshow-error\nfail-with-body\nmax-time = 20\n");
        }
    }

    public ShownOutput Output { get; } = new();

    /// <summary>Writes down for the typist in a home directory what he is to type there.</summary>
    public static void Write(string home, IEnumerable<TypedLine> lines) =>
        File.WriteAllLines(Path.Combine(home, "lines"), lines.Select(line => $"{(line.Refused ? "refused" : "done")} {line.Text}"));

    /// <summary>Puts a file where its reader has it on every machine.</summary>
    public void Bring(string file, string name) =>
        Array.ForEach(_machines, machine => File.Copy(file, $"{machine.Root}/root/{name}", overwrite: true));

    /// <summary>Types a page as it stands; what it printed is in the exception when a line does not do what the page says.</summary>
    public void Type(PageNotes page, IEnumerable<CodeBlock> blocks)
    {
        Type(page.Page, page.Before);
        foreach (var block in blocks)
        {
            foreach (var before in page.BeforeBlocks.Where(before => block.Text.Contains(before.Block, StringComparison.Ordinal)))
                Type(page.Page, before.Lines);
            if (page.Files.FirstOrDefault(
                known => block.Text.Contains(known.Block, StringComparison.Ordinal)) is { File: { } file } content)
            {
                File.AppendAllText(_machines[0].Root + file, $"\n{block.Text}\n");
                Type(block.Page, content.Then);
                continue;
            }
            if (block.Lines.Count == 0)
                throw new InvalidOperationException($"{block} has no command after a prompt, and Pages.cs does not say what it is");
            foreach (var line in block.Lines)
            {
                var text = page.Values.Aggregate(
                    line.Text, (text, value) => text.Replace(value.Text, value.Value, StringComparison.Ordinal));
                // A page cannot know the join token: its reader copies the command that was printed.
                if (text.Contains("overlaynet join", StringComparison.Ordinal) && text.Contains("TOKEN", StringComparison.Ordinal))
                    text = _joinCommand;
                var printed = Type(block.Page, line with { Text = text }).Split('\n', 2)[1];
                if (printed.IndexOf("overlaynet join", StringComparison.Ordinal) is >= 0 and var join)
                    _joinCommand = printed[join..].Split('\n')[0];
                Output.Compare(block.Page, line, printed);
            }
            if (block.PrintedIsTyped)
                Type(block.Page, $"{_joinCommand} # on node2 and node3");
        }
    }

    /// <summary>Keeps the settings that the package came with, which are there again after each page.</summary>
    public void KeepSettings() =>
        Array.ForEach(_machines, machine => File.Copy(machine.Root + "/etc/overlaynet/overlaynetd.yaml", machine.Root + "/root/settings"));

    public void CleanUp()
    {
        Parallel.ForEach(_machines, machine => machine.Run(Timeout, "bash", "-c", RemoveContainers).Succeeded());
        foreach (var machine in _machines)
            machine.Run(Timeout, "bash", "-c", $"cd /root\n{Clear}").Succeeded();
    }

    public void Dispose()
    {
        Parallel.ForEach(_machines, machine => machine.Dispose());
        _nameServer.Dispose();
        _network.Dispose();
    }

    private void Type(string page, string lines)
    {
        foreach (var line in ManualPage.Lines(lines.Split('\n')))
            Type(page, line);
    }

    /// <returns>What it printed, on the first machine if there are several.</returns>
    private string Type(string page, TypedLine line)
    {
        var on = line.On ?? [1];
        var said = new string[on.Count];
        Parallel.For(0, on.Count, index =>
        {
            var machine = _machines[on[index] - 1];
            Write(machine.Root + "/root", [line]);
            var result = machine.Run(Timeout, "setsid", "--wait", "bash", "-c", Typist);
            said[index] = File.ReadAllText(machine.Root + "/root/said");
            if (result.Code != 0)
                throw new InvalidOperationException($"{page}, as written:\n{said[index]}{result.Error}");
        });
        return said[0];
    }
}
