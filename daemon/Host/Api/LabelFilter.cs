using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Api;

/// <summary>The <c>?label=</c> parameter of lists, with the meaning of Docker's <c>--filter label=</c>.</summary>
internal static class LabelFilter
{
    /// <exception cref="RegistryException">400: a filter has no key, or is a negation.</exception>
    public static IEnumerable<T> WithLabels<T>(this IEnumerable<T> objects, ApiCall call,
        Func<T, IReadOnlyDictionary<string, string>> labelsOf)
    {
        var filters = call.Context.Request.Query[QueryParameter.Label.Name].Select(text => text!.Split('=', 2)).ToList();
        if (filters.Find(filter => filter[0] is "" or ['!', ..] or [.., '!']) is { } invalid)
            throw Refuse.Invalid("invalid-query", QueryParameter.Label.Name, string.Join('=', invalid),
                "a label filter needs a key, and cannot be negated", "write ?label=KEY or ?label=KEY=VALUE");
        return objects.Where(one => filters.TrueForAll(
            filter => labelsOf(one).TryGetValue(filter[0], out var value) && (filter.Length == 1 || filter[1] == value)));
    }

    /// <summary>The objects that pass the filter, by name.</summary>
    public static List<T> Listed<T>(this IEnumerable<T> objects, ApiCall call, Func<T, IReadOnlyDictionary<string, string>> labels,
        Func<T, string> name) => [.. objects.WithLabels(call, labels).OrderBy(name, StringComparer.Ordinal)];
}
