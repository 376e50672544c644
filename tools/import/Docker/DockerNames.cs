using System.Security.Cryptography;
using System.Text;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>Converts Docker's names to the closest ones that the registry accepts. Each result depends on its input alone.</summary>
internal static class DockerNames
{
    private const int HashDigits = 6, MaxStem = 63 - HashDigits - 1;

    // What a DNS label has left after "service-".
    private const int MaxAfterPrefix = 55;

    /// <summary>Network names have no underscores, and Docker reserves some names for its own networks.</summary>
    public static string Network(string name) => DnsLabel.From(name) switch
    {
        "" => WithHash("network", name),
        ("tasks" or "default" or "bridge" or "host" or "none") and var reserved => $"network-{reserved}",
        var label => name.Length > 63 ? WithHash(label, name) : label,
    };

    /// <summary>C libraries take a number for an IPv4 address, and never look it up.</summary>
    public static string Service(string name) => DnsLabel.From(name, keepUnderscores: true) switch
    {
        "" => WithHash("service", name),
        var label when label.Length <= MaxAfterPrefix && ImportedNames.IsForbidden(label) => $"service-{label}",
        var label => name.Length > 63 ? WithHash(label, name) : label,
    };

    /// <summary>A cluster file's <c>name:</c>. Two projects never get the same, because <c>--prune</c> relies on it.</summary>
    public static string Set(string project) => DnsLabel.From(project) is var label && label == project && label != "tasks"
        ? project
        : WithHash(label.Length > 0 ? label : "project", project);

    /// <summary>Tells apart Docker names that convert to the same label.</summary>
    public static string WithHash(string label, string name) =>
        $"{DnsLabel.From(label, keepUnderscores: true, MaxStem)}-{Convert.ToHexStringLower(Hash(name))[..HashDigits]}";

    public static byte[] Hash(string text) => SHA256.HashData(Encoding.UTF8.GetBytes(text));
}
