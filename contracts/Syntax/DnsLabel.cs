namespace OverlayNet.Contracts;

/// <summary>Converts the name of a container, namespace or imported object to a DNS label (RFC 1123 section 2.1).</summary>
public static class DnsLabel
{
    /// <returns>Lower case, with a hyphen for each character that is not allowed; empty if the name has no letter or digit.</returns>
    public static string From(string name, bool keepUnderscores = false, int maxLength = 63)
    {
        var label = string.Concat(name.ToLowerInvariant()
            .Select(c => char.IsAsciiLetterOrDigit(c) || (keepUnderscores && c == '_') ? c : '-')).TrimStart('-', '_');
        return label[..Math.Min(label.Length, maxLength)].TrimEnd('-', '_');
    }
}
