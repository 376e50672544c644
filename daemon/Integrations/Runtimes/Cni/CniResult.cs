using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;

namespace OverlayNet.Daemon.Runtimes.Cni;

/// <summary>What ADD answers, in the form of the configuration's version.</summary>
internal static class CniResult
{
    /// <summary>podman names its namespaces netns-UUID, and adds the host's DNS settings to those of the result.</summary>
    public static bool IsForPodman(string netns) =>
        Path.GetFileName(netns).Split('-', 2) is ["netns", var id] && Guid.TryParseExact(id, "D", out _);

    /// <param name="endpoint">The container's attachment.</param>
    /// <param name="netns">As the runtime named the namespace.</param>
    /// <param name="mtu">In bytes.</param>
    public static byte[] Write(CniConfig config, Endpoint endpoint, Network network, SearchList search, string netns, string ifName,
        int mtu)
    {
        // A plugin adds to what those before it did.
        var result = config.PreviousResult is { } previous ? JsonObject.Create(previous)! : [];
        result["cniVersion"] = config.CniVersion;
        var interfaces = List(result, "interfaces");
        var index = interfaces.Count;
        var @interface = new JsonObject { ["name"] = ifName, ["mac"] = endpoint.Mac, ["sandbox"] = netns };
        if (CniVersions.AtLeast(config.CniVersion, "1.1.0"))
            @interface["mtu"] = mtu;
        interfaces.Add((JsonNode)@interface);
        var (ips, routes) = (List(result, "ips"), List(result, "routes"));
        Family(endpoint.Address4, network.Subnet4, network.Gateway4);
        Family(endpoint.Address6, network.Subnet6, network.Gateway6);
        var servers = new[] { network.Gateway4, network.Gateway6 }.OfType<IPAddress>().Select(address => address.ToString()).ToList();
        // musl asks all servers at once, and the host's would deny the cluster's names. It does not read past the third.
        while (IsForPodman(netns) && servers.Count is > 0 and < HostDns.MaxServers)
            servers.Add(servers[0]);
        result["dns"] = new JsonObject
        {
            ["nameservers"] = Strings([.. servers]),
            ["search"] = Strings([.. search.Domains]),
            ["options"] = Strings([.. search.Options]),
        };
        return System.Text.Encoding.UTF8.GetBytes(result.ToJsonString());

        void Family(IPAddress? address, IPNetwork? subnet, IPAddress? gateway)
        {
            if (address is null || subnet is null)
                return;
            var ip = new JsonObject { ["address"] = $"{address}/{subnet.Value.PrefixLength}", ["interface"] = index };
            if (gateway is not null)
                ip["gateway"] = gateway.ToString();
            // Dropped in 1.0.0.
            if (!CniVersions.AtLeast(config.CniVersion, "1.0.0"))
                ip["version"] = address.AddressFamily == AddressFamily.InterNetwork ? "4" : "6";
            ips.Add((JsonNode)ip);
            if (!network.Internal && gateway is not null)
                routes.Add((JsonNode)new JsonObject
                {
                    ["dst"] = address.AddressFamily == AddressFamily.InterNetwork ? "0.0.0.0/0" : "::/0",
                    ["gw"] = gateway.ToString(),
                });
        }
    }

    /// <summary>The body of a failed call.</summary>
    public static byte[] WriteError(string version, int code, string message, string details)
    {
        var error = new JsonObject { ["cniVersion"] = version, ["code"] = code, ["msg"] = message };
        if (details.Length > 0)
            error["details"] = details;
        return System.Text.Encoding.UTF8.GetBytes(error.ToJsonString());
    }

    /// <summary>The addresses that a result of ADD gives to an interface inside a namespace.</summary>
    /// <returns>Null: it has no such interface.</returns>
    public static (string? Mac, IReadOnlyList<string> Addresses)? Find(JsonElement result, string ifName)
    {
        var interfaces = Entries(result, "interfaces");
        var index = interfaces.FindIndex(entry => Text(entry, "name") == ifName && Text(entry, "sandbox").Length > 0);
        return index < 0 ? null : (Text(interfaces[index], "mac"),
            [.. Entries(result, "ips").Where(ip => Text(ip, "interface") == Names.Text(index)).Select(ip => Text(ip, "address"))]);
    }

    private static List<JsonElement> Entries(JsonElement parent, string name) =>
        CniConfig.Section(parent, name) is { ValueKind: JsonValueKind.Array } list ? [.. list.EnumerateArray()] : [];

    private static string Text(JsonElement parent, string name) => CniConfig.Section(parent, name).ToString();

    private static JsonArray List(JsonObject result, string name)
    {
        if (result[name] is JsonArray list)
            return list;
        var made = new JsonArray();
        result[name] = made;
        return made;
    }

    private static JsonArray Strings(params string[] values) => new([.. values.Select(value => (JsonNode)JsonValue.Create(value)!)]);
}
