using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Reads the subnets and <c>-o</c> options of <c>docker network create</c>, with or without Swarm mode. Pure.</summary>
internal static class NetworkCreateOptions
{
    private const string MtuOption = "com.docker.network.driver.mtu", VniOption = "overlaynet.vni", EncryptedOption = "encrypted";
    private static readonly string[] Supported = [IpamDriver.NetworkOption, EncryptedOption, MtuOption, VniOption];

    // Docker adds these itself.
    private static readonly string[] Implied = ["com.docker.network.enable_ipv4", "com.docker.network.enable_ipv6"];

    /// <summary>The name, the IPv4 subnet and encryption. Other options are not looked at.</summary>
    /// <exception cref="RegistryException">There is no IPv4 subnet, or a value is invalid.</exception>
    public static NetworkCreateRequest Essentials(string dockerId, Dictionary<string, string> options, List<IpamData>? data4) => new()
    {
        // Docker does not tell a driver the network's name; it is taken over as soon as Docker's API has it.
        Name = options.GetValueOrDefault(IpamDriver.NetworkOption) is { Length: > 0 } name ? name : NetworkLabels.ProvisionalName(dockerId),
        Subnet = data4 is [var first, ..] ? first.Pool
            : throw Refuse.Invalid("subnet-missing", "ipv4", "false", "the Docker driver does not support networks without IPv4",
                "omit --ipv4=false; the network then has an IPv4 subnet beside the IPv6 one"),
        // As in Swarm, '-o encrypted' needs no value.
        Encrypted = options.TryGetValue(EncryptedOption, out var value) && (string.IsNullOrEmpty(value) || (Booleans.Parse(value)
            ?? throw Refuse.Invalid("invalid-field", EncryptedOption, value, "it is neither true nor false", "write --opt encrypted"))),
    };

    /// <exception cref="RegistryException">There is not exactly one IPv4 subnet, or an option is unknown or invalid.</exception>
    public static NetworkCreateRequest All(string dockerId, Dictionary<string, string> options, List<IpamData>? data4,
        List<IpamData>? data6)
    {
        if (options.Keys.Except(Supported).Except(Implied).FirstOrDefault() is { } unknown)
            throw Refuse.Invalid("invalid-option", unknown, options[unknown], "the driver does not have this option",
                $"omit it; the supported options are {string.Join(", ", Supported)}");
        if ((data4?.ElementAtOrDefault(1) ?? data6?.ElementAtOrDefault(1)) is { } second)
            throw Refuse.Invalid("invalid-subnet", "subnet", second.Pool, "a network can have only one subnet of each IP family",
                "give one IPv4 subnet and one IPv6 subnet at most");
        return Essentials(dockerId, options, data4) with
        {
            Subnet6 = data6?.FirstOrDefault()?.Pool,
            Gateway = Gateway(data4),
            Gateway6 = Gateway(data6),
            Mtu = Number(options, MtuOption) ?? 0,
            Vni = Number(options, VniOption),
        };
    }

    private static string? Gateway(List<IpamData>? data) =>
        data?.FirstOrDefault()?.Gateway.Split('/')[0] is { Length: > 0 } gateway ? gateway : null;

    private static int? Number(Dictionary<string, string> options, string key)
    {
        if (!options.TryGetValue(key, out var text))
            return null;
        return int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number)
            ? number
            : throw Refuse.Invalid("invalid-option", key, text, "the value is not a number", $"use -o {key}=NUMBER");
    }
}
