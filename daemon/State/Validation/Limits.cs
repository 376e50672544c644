namespace OverlayNet.Daemon.Registry;

/// <summary>
/// How much a request may bring: every node keeps a copy of what is accepted.
/// All are far above what people use; docs/reference/limits.md has them.
/// What is stored already is not judged by them.
/// </summary>
internal static class Limits
{
    public const int Ports = Contracts.ServiceOptions.MaxPorts, Aliases = Contracts.ServiceOptions.MaxAliases;
    public const int Labels = 1024, Backends = 4096, CheckCharacters = 16384;
    public const int RegistrationsPerNode = 4096, ChecksPerRegistration = 32, CatalogTokens = 1024;

    /// <summary>Of a service, and of a network: each is a rule or a table that new connections pass.</summary>
    public const int AllowedSubnets = Contracts.ServiceOptions.MaxAllowedSubnets, PublishedRanges = 256;

    /// <summary>Of any object, list and text in a person's request.</summary>
    public const int Fields = 256, ListEntries = 16384, TextBytes = 65536;

    private const int ShownCharacters = 300;

    /// <param name="unit">What is counted, in the plural: with the field it names the limit.</param>
    /// <exception cref="RegistryException">400: there are more.</exception>
    public static void Check(string field, long count, int max, string unit)
    {
        if (count > max)
            throw Refuse.Invalid("over-limit", field, null, $"the request is over the limit of {Names.Text(max)} {unit}",
                $"use at most {Names.Text(max)}; see docs/reference/limits.md for all limits");
    }

    /// <summary>As much of a text as is worth repeating in a refusal.</summary>
    public static string Shown(string text) => text.Length <= ShownCharacters
        ? text
        : text[..(char.IsLowSurrogate(text[ShownCharacters]) ? ShownCharacters - 1 : ShownCharacters)] + "...";
}
