using System.Net;
using System.Text.RegularExpressions;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>Lists what works differently on an overlay network than on Docker's own, and cannot be converted.</summary>
internal static partial class RuntimeChanges
{
    private const int MaxNames = 5;

    public static void Note(Conversion conversion, Imported into)
    {
        // In Swarm, a name has always meant a VIP, and a gateway has never been the host.
        if (!conversion.Source.IsSwarm)
        {
            NoteGateways(conversion, into);
            NoteSources(conversion, into);
        }
        foreach (var service in conversion.Source.Services)
        {
            foreach (var old in service.Texts.SelectMany(text => Word().Matches(text)).Select(word => word.Value).Distinct())
            {
                if (conversion.RenamedNetwork(old) is { } name)
                    into.Change(service.Place, $"service '{service.Name}' names the network '{old}' in its command or environment",
                        $"if it means Docker's network, write '{name}'");
            }
        }
    }

    private static void NoteGateways(Conversion conversion, Imported into)
    {
        foreach (var network in conversion.Source.Networks.Where(network => !network.IsInternal))
        {
            if (network.Pools is [var pool, ..] && IPNetwork.TryParse(pool.Subnet, out var subnet))
                into.Change(pool.Place,
                    $"the gateway {pool.Gateway ?? $"{Prefixes.At(subnet, 1)}"} of network '{network.Name}' is not the host",
                    "to reach a server on the host, use the host's own address, or 'host-gateway' in extra_hosts");
        }
    }

    private static void NoteSources(Conversion conversion, Imported into)
    {
        var users = conversion.Source.Services.SelectMany(service => service.HostUse.Names, (service, name) => (service, name))
            .ToLookup(use => use.name, use => use.service, StringComparer.OrdinalIgnoreCase);
        var named = conversion.Services.Where(service => service is { Name: not null, Source.IsDnsrr: false }).Select(one => one.Source)
            .Where(service => users[service.Name].Any(user => !ReferenceEquals(user, service))).ToList();
        if (named is [var first, ..])
            into.Change(first.Place, $"a service's name ({string.Join(", ", named.Take(MaxNames).Select(service => service.Name))}) " +
                "resolves to its service VIP, which is not the source address of its connections",
                $"where an allowlist names a service, write tasks.NAME, as in tasks.{first.Name}");
    }

    [GeneratedRegex(@"[\w.-]+")]
    private static partial Regex Word();
}
