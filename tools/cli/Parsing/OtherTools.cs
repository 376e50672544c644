using System.CommandLine;

namespace OverlayNet.Tools.Parsing;

/// <summary>Words that people bring from docker, kubectl and ip, and what they are here.</summary>
internal static class OtherTools
{
    // By the command they were typed after ("" is the program itself, "*" any group), then the word.
    private static readonly Dictionary<(string, string), string> Commands = new()
    {
        [("", "ps")] = "use 'overlaynet endpoint ls' to list attached containers",
        [("", "info")] = "use 'overlaynet status'",
        [("", "logs")] = "use 'overlaynet events', or 'journalctl -u overlaynetd' for the daemon's log",
        [("", "swarm")] = "use 'overlaynet init', 'join', 'leave' or 'token show'",
        [("", "connect")] = "use 'overlaynet attach --network NETWORK --netns NAME'",
        [("", "disconnect")] = "use 'overlaynet detach'",
        [("", "ls")] = "name the object type first: 'overlaynet network ls', or 'service', 'endpoint', 'node', 'floating-vip'",
        [("", "create")] = "name the object type first: 'overlaynet network create' or 'overlaynet service create'",
        [("", "rm")] = "name the object type first: 'overlaynet network rm', or 'service', 'endpoint', 'node', 'floating-vip'",
        [("", "start")] = "start the daemon with 'systemctl start overlaynetd'",
        [("", "stop")] = "stop the daemon with 'systemctl stop overlaynetd'",
        [("", "ping")] = "use 'overlaynet trace ENDPOINT NAME'",
        [("", "tcpdump")] = "use 'overlaynet capture'",
        [("network", "connect")] =
            "use 'overlaynet attach --network NETWORK' with --netns NAME or --pid PID; for Docker containers use 'docker network connect'",
        [("network", "disconnect")] = "use 'overlaynet detach --network NETWORK --netns NAME'",
        [("service", "ps")] = "use 'overlaynet service backends SERVICE'",
        [("service", "scale")] = "OverlayNet does not start containers; add a backend with 'overlaynet attach --service SERVICE'",
        [("service", "logs")] = "use 'overlaynet events'",
        [("node", "ps")] = "use 'overlaynet endpoint ls --node NODE'",
        [("node", "update")] = "use 'overlaynet node drain', 'pause', 'activate', 'promote' or 'demote'",
        [("node", "cordon")] = "use 'overlaynet node pause'",
        [("node", "uncordon")] = "use 'overlaynet node activate'",
        [("*", "delete")] = "use 'rm'",
        [("*", "del")] = "use 'rm'",
        [("*", "add")] = "use 'create'",
        [("*", "new")] = "use 'create'",
        [("*", "show")] = "use 'inspect'",
        [("*", "get")] = "use 'ls' or 'inspect'",
        [("*", "describe")] = "use 'inspect'",
    };

    private static readonly Dictionary<(string, string), string> Options = new()
    {
        [("network create", "-d")] = "omit the driver option: every OverlayNet network is an overlay network",
        [("network create", "--driver")] = "omit the driver option: every OverlayNet network is an overlay network",
        [("network create", "--attachable")] = "omit --attachable: containers can attach to every network",
        [("network create", "--ipv6")] = "give an IPv6 subnet: --subnet6 fd00:10::/64",
        [("network create", "--opt")] = "omit driver options; use --mtu and --vni instead",
        [("network create", "-o")] = "omit driver options; use --mtu and --vni instead",
        [("network create", "--scope")] = "omit --scope: every network spans all nodes",
        [("service create", "--name")] = "give the service name as the last argument, without --name",
        [("service create", "--publish")] = "use --port PUBLISHED:TARGET",
        [("service create", "--mode")] = "a service starts no containers; write 'deploy.mode' in a file for 'overlaynet compose up'",
        [("service update", "--publish-add")] = "use --port-add",
        [("service update", "--publish-rm")] = "use --port-rm",
        [("*", "--no-trunc")] = "use --json to see values in full",
        [("*", "--filter")] = "pipe --json output to jq",
        [("network update", "--label")] = "use --label-add",
        [("node update", "--label")] = "use --label-add",
        [("endpoint update", "--label")] = "use --label-add",
        [("*", "-o")] = "use --json",
        [("*", "--output")] = "use --json",
        [("*", "--dry-run")] = "nothing was changed; this command has no dry-run mode",
    };

    public static string? Command(Command after, string word) => Find(Commands, after, word);

    public static string? Option(Command of, string option) => Find(Options, of, option);

    private static string? Find(Dictionary<(string, string), string> words, Command command, string word)
    {
        var path = ParseComplaint.PathOf(command).Split(' ', 2) is [_, var rest] ? rest : "";
        return words.GetValueOrDefault((path, word)) ?? (path.Length > 0 ? words.GetValueOrDefault(("*", word)) : null);
    }
}
