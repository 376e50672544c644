using System.ComponentModel;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Parsing;

/// <summary>A library or a program of the system that is not installed, and the package that has it.</summary>
internal static class MissingPart
{
    private const int NoSuchFile = 2;

    private static readonly (string Part, string Package)[] Packages =
    [
        ("libpcap", "libpcap0.8"), ("libssl", "libssl3"), ("nft", "nftables"), ("iptables", "iptables"), ("ip", "iproute2"), ("nsenter",
            "util-linux"),
    ];

    /// <returns>Null: it failed for another reason.</returns>
    public static (string Message, string Remedy)? Of(Exception failure) => failure switch
    {
        DllNotFoundException => Describe("library", failure.Message.Split('\'') is [_, var name, ..] ? name : failure.Message),
        // "An error occurred trying to start process 'ip' with working directory '/'. No such file or directory"
        Win32Exception { NativeErrorCode: NoSuchFile }
            when failure.Message.Split('\'') is [_, var program, ..] => Describe("program", program),
        TypeInitializationException { InnerException: { } cause } => Of(cause),
        _ => null,
    };

    private static (string, string) Describe(string kind, string name)
    {
        var package = Packages.FirstOrDefault(known => Path.GetFileName(name).StartsWith(known.Part, StringComparison.Ordinal)).Package;
        var command = package is null ? null : Distribution.OfThisHost().InstallCommand(package);
        return ($"the {kind} {name} is not installed",
            command is null ? $"install the package that provides {name}" : $"install it: {command}");
    }
}
