using System.Net;

namespace OverlayNet.Contracts;

public static class AddressSyntax
{
    /// <summary>Strict: the runtime's parser also takes the historic short forms (10.1 for 10.0.0.1).</summary>
    public static bool TryParse(string value, out IPAddress address)
    {
        address = IPAddress.None;
        if (value.StartsWith('[') || (!value.Contains(':') && value.Count(c => c == '.') != 3)
            || !IPAddress.TryParse(value, out var parsed))
            return false;
        address = parsed;
        return true;
    }
}
