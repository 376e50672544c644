using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Consul;

/// <summary>Finds keys as Consul does, which takes both <c>TLSSkipVerify</c> and <c>tls_skip_verify</c>.</summary>
internal static class ConsulKeys
{
    public static FileNode? Find(MapNode map, string key) =>
        map.Entries.LastOrDefault(entry => Bare(entry.Key) == key)?.Value is { } value and not TextNode { IsNothing: true } ? value : null;

    /// <returns>Null: it is absent or empty.</returns>
    public static string? Text(MapNode map, string key) => Find(map, key) is TextNode { Text: [_, ..] text } ? text : null;

    /// <summary>In HCL, a block may be repeated in place of a list.</summary>
    public static IEnumerable<FileNode> List(MapNode map, params string[] keys) => keys.SelectMany(key =>
        map.Entries.Where(entry => Bare(entry.Key) == key).SelectMany(entry => entry.Value is ListNode list ? list.Items : [entry.Value]));

    public static string Bare(string key) => key.Replace("_", "", StringComparison.Ordinal).ToLowerInvariant();
}
