using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>Lays out the choice between the managers' cluster state and a diverged copy. Pure.</summary>
internal static class DivergenceFindings
{
    /// <param name="managers">As the registry lists them.</param>
    public static Finding Of(OtherHistory history, IEnumerable<Node> managers)
    {
        var names = history.Reports.Select(report => report.Node).Distinct().Order(StringComparer.Ordinal).ToList();
        var nodes = Names.Some(names);
        // After a 'recover' on one that was cut off, "the managers" are that one alone.
        var side = managers.Select(node => node.Name).Except(history.Reports.Where(one => one.Copy.IsStore).Select(one => one.Node));
        var problem = $"the cluster state on {nodes} has diverged from the managers' on " +
            $"{Names.Some([.. side.Order(StringComparer.Ordinal)])}, so the configuration cannot be changed";
        if (history is not { Source.Node: var source, Difference: { } difference })
            return DoctorChecks.RecoveryDiverged.Found(nodes, problem, null,
                "to see the differences, start the daemon there, in this manager's release; to discard that copy unseen, " +
                "run: overlaynet converge --keep");
        string[] lists =
        [
            .. List(names.Count == 1 ? $"only {source} has" : $"only {nodes} have", difference.OnlyInFirst),
            .. List("only the managers have", difference.OnlyInSecond),
            .. List("the settings differ for", difference.Changed),
            .. history.HasOtherSecrets ? ["the join tokens or CAs differ"] : (string[])[],
        ];
        return DoctorChecks.RecoveryDiverged.Found(nodes, string.Join("; ", [problem, .. lists]), null,
            $"to keep the managers' state, use 'overlaynet converge --keep'; to take the other, run: overlaynet converge --take {source}");
    }

    private static string[] List(string intro, List<string> objects) => objects.Count == 0 ? [] : [$"{intro} {Names.Some(objects)}"];
}
