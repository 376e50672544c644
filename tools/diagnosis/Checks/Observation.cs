using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>A finding with the node that made it, and the ways in which two of them can be related. Pure.</summary>
internal sealed class Observation(Finding finding, string observer)
{
    private static readonly string NodePrefix = Subjects.Node("");

    public Finding Finding => finding;

    public string Observer => observer;

    /// <summary>The names of the nodes that it is about.</summary>
    public IReadOnlyList<string> Nodes { get; } =
    [
        .. (finding.About ?? []).Where(subject => subject.StartsWith(NodePrefix, StringComparison.Ordinal))
            .Select(subject => subject[NodePrefix.Length..]),
    ];

    /// <summary>It is the health summary's verdict that a node is cut off, and not one node's probe of one path.</summary>
    public bool IsCutOffNode => finding.Is(DoctorChecks.VxlanPath) && Nodes.Contains(finding.Object);

    public bool IsAbout(string subject) => finding.About?.Contains(subject) == true;

    public bool HasSameObserver(Observation other) => observer == other.Observer;

    public bool HasSameObject(Observation other) => finding.Object == other.Finding.Object;

    /// <param name="kind">A method of <see cref="Subjects"/>.</param>
    public bool Shares(Func<string, string> kind, Observation other) =>
        finding.About?.Any(subject => other.IsAbout(subject) && subject.StartsWith(kind(""), StringComparison.Ordinal)) == true;

    /// <summary>Both are about the path between the same two nodes, seen from either end.</summary>
    public bool SharesPath(Observation other) =>
        HasSameObserver(other) ? Shares(Subjects.Node, other) : WasFoundOnNodeOf(other) && other.WasFoundOnNodeOf(this);

    /// <summary>It was found on a node that the other finding is about.</summary>
    public bool WasFoundOnNodeOf(Observation other) => other.Nodes.Contains(observer);

    /// <summary>It was found on, or is about, a node that the other finding is about.</summary>
    public bool InvolvesNodeOf(Observation other) => WasFoundOnNodeOf(other) || Shares(Subjects.Node, other);
}
