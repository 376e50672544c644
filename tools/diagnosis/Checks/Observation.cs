using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>A finding with the node that made it, and the components that it can refer to. Pure.</summary>
internal sealed class Observation(Finding finding, string observer)
{
    public Finding Finding => finding;

    public string Observer => observer;

    /// <summary>The names of the nodes that it is about.</summary>
    public IReadOnlyList<string> Nodes => field ??= [.. Names(Subjects.Node)];

    /// <summary>It is the health summary's verdict that a node is cut off, and not one node's probe of one path.</summary>
    public bool IsCutOffNode => finding.Is(DoctorChecks.VxlanPath) && Nodes.Contains(finding.Object);

    public bool IsAbout(string subject) => finding.About?.Contains(subject) == true;

    /// <param name="kind">A method of <see cref="Subjects"/>.</param>
    public IEnumerable<string> Names(Func<string, string> kind) =>
        from subject in finding.About ?? []
        where subject.StartsWith(kind(""), StringComparison.Ordinal)
        select subject[kind("").Length..];

    /// <summary>The observer's layer or, for a path, all its paths.</summary>
    public Component Own(Layer layer) => new(layer, observer);

    public Component OfObject(Layer layer) => new(layer, finding.Object);

    /// <summary>The layer of each subject of a kind.</summary>
    public IEnumerable<Component> Of(Func<string, string> kind, Layer layer) => Names(kind).Select(name => new Component(layer, name));

    public IEnumerable<Component> OfNodes(Layer layer) => Of(Subjects.Node, layer);

    /// <summary>The paths from the observer to the other nodes that it is about.</summary>
    public IEnumerable<Component> Paths(Layer layer) =>
        Nodes.Where(node => node != observer).Select(node => new Component(layer, observer, node));

    /// <summary>The same, or all the observer's paths if it blames itself.</summary>
    public IEnumerable<Component> BlamedPaths(Layer layer) => Nodes.Contains(observer) ? [Own(layer)] : Paths(layer);

    /// <summary>For a result that any path of those nodes can spoil.</summary>
    public IEnumerable<Component> AnyPaths(Layer layer) => Paths(layer).Concat(OfNodes(layer));

    public IEnumerable<Component> If(string subject, params IEnumerable<Component> components) => IsAbout(subject) ? components : [];
}
