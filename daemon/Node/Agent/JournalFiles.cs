using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Agent;

/// <summary>The journal on disk: one file for each endpoint, named by its id.</summary>
/// <param name="state">The daemon's state directory.</param>
internal sealed class JournalFiles(string state, TimeProvider time)
{
    public const string Name = "endpoint journal";

    // Removals are empty files, which earlier releases carry out too.
    private readonly string _removals = Path.Combine(state, "removals"), _changes = Path.Combine(state, "changes");

    /// <summary>A removal wins if a crash left both files: a change that was to replace it had not been acknowledged.</summary>
    public Dictionary<string, EndpointEdit> Read()
    {
        var edits = new Dictionary<string, EndpointEdit>();
        foreach (var file in Directory.Exists(_changes) ? Directory.GetFiles(_changes, "*.json") : [])
        {
            var saved = FileAt(file);
            if (saved.Read() is { } edit)
                edits[Path.GetFileNameWithoutExtension(file)] = edit;
            else if (saved.Damage is var (error, keptAs))
                Supervisor.Report(Name, keptAs, error);
        }
        foreach (var file in Directory.Exists(_removals) ? Directory.GetFiles(_removals) : [])
            edits[Path.GetFileName(file)] = new EndpointEdit(null);
        return edits;
    }

    public void Write(string id, EndpointEdit edit)
    {
        FileOps.CreateDirectory(edit.IsRemoval ? _removals : _changes, FileOps.PrivateDirectory);
        if (edit.IsRemoval)
            WholeFile.Replace(RemovalFile(id), []);
        else
            FileAt(ChangeFile(id)).Write(edit);
        DeleteIfPresent(edit.IsRemoval ? ChangeFile(id) : RemovalFile(id));
    }

    public void Delete(string id)
    {
        DeleteIfPresent(ChangeFile(id));
        DeleteIfPresent(RemovalFile(id));
    }

    public void DeleteAll()
    {
        foreach (var directory in new[] { _removals, _changes }.Where(Directory.Exists))
            Directory.Delete(directory, recursive: true);
    }

    private string RemovalFile(string id) => Path.Combine(_removals, id);

    private string ChangeFile(string id) => Path.Combine(_changes, $"{id}.json");

    private static void DeleteIfPresent(string file)
    {
        if (File.Exists(file))
            FileOps.Delete(file);
    }

    private StateFile<EndpointEdit> FileAt(string path) =>
        new(path, RestartJson.Default.EndpointEdit, IfDamaged.SetAside, IfDiskRefuses.Throw)
        { Format = (EndpointEdit.KnownFormat, edit => edit.Format), Time = time };
}
