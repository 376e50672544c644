using System.Globalization;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Reads what follows an external backend's address, such as <c>weight=3,id=db1,check=tcp,interval=2s</c>. Pure.</summary>
internal static class BackendOptions
{
    private const int MaxChecks = 8;

    /// <param name="malformed">Makes the refusal for a problem.</param>
    public static ExternalBackend Read(ExternalBackend backend, IEnumerable<string> words, Func<string, RegistryException> malformed)
    {
        var (labels, tags, checks) = (new Dictionary<string, string>(), new List<string>(), new List<List<string>>());
        foreach (var word in words.Select(ExternalBackend.Unescape))
        {
            switch (word.Split('=', 2))
            {
                case ["weight", var text]:
                    backend.Weight = ushort.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var weight) ? weight
                        : throw malformed($"'{word}' is not a weight from 0 to {Names.Text(Names.MaxWeight)}");
                    break;
                case ["id", [_, ..] id]:
                    labels[ConsulLabels.Id] = id;
                    break;
                case ["tag", var tag]:
                    tags.Add(tag);
                    break;
                case ["meta", var field] when field.Split('=', 2) is [[_, ..] key, var value] && ConsulLabels.MetaKey(key) == key:
                    labels[ConsulLabels.Meta + key] = value;
                    break;
                case ["check", var kind]:
                    checks.Add([kind]);
                    break;
                case [not ("id" or "meta"), _] when checks.Count > 0:
                    checks[^1].Add(word);
                    break;
                default:
                    throw malformed($"'{word}' is none of weight=N, id=ID, tag=TAG, meta=KEY=VALUE and check=CHECK");
            }
        }
        if (tags.Count > 0)
            labels[ConsulLabels.Tags] = ConsulLabels.WriteTags(tags);
        Limits.Check("backends", checks.Count, MaxChecks, "checks for one backend");
        return backend with
        {
            Labels = labels.Count == 0 ? null : Names.UserLabels(labels),
            Checks = checks.Count == 0 ? null : checks.ConvertAll(check => Check(check, malformed)),
        };
    }

    private static ExternalCheck Check(List<string> words, Func<string, RegistryException> malformed)
    {
        string? Take(string prefix) =>
            words.Find(word => word.StartsWith(prefix, StringComparison.Ordinal)) is { } found && words.Remove(found)
                ? found[prefix.Length..]
                : null;
        var (id, name) = (Take("check-id="), Take("check-name="));
        return HealthSpecs.Parse(words, null, allowLongTimeout: true) is { } check && HealthTargets.NeedsPort(check.Kind)
            ? new ExternalCheck(check, HealthWords.Of(check)!, id, name)
            : throw malformed("an external backend takes only network checks, such as check=tcp or check=http:/ready");
    }
}
