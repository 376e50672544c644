using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Files;

/// <summary>The texts that a command line names: files, folders, or standard input.</summary>
internal static class InputFiles
{
    /// <param name="endings">Of files in a folder that count, such as <c>.yaml</c>.</param>
    /// <exception cref="CommandFailure">One is not there, or a folder has none.</exception>
    public static List<(string File, string Text)> Read(InputReader input, IEnumerable<string> names, string[] endings,
        bool readsHidden = false)
    {
        var texts = new List<(string, string)>();
        foreach (var name in names)
        {
            foreach (var file in Files(name, endings, readsHidden))
            {
                texts.Add((TextFile.NameOf(file), input.Read(file, file == name ? null : new Place(name))));
                input.CountUse(file, new Place(file, 1, 1));
            }
        }
        return texts;
    }

    public static bool IsHidden(string path) => Path.GetFileName(path)[0] == '.';

    public static bool HasEnding(string file, string[] endings) =>
        endings.Contains(Path.GetExtension(file), StringComparer.OrdinalIgnoreCase);

    // Emacs' locks and macOS' attributes.
    private static bool IsEditorFile(string path) => Path.GetFileName(path) is ['.', '#' or '_', ..];

    private static IEnumerable<string> Files(string name, string[] endings, bool readsHidden)
    {
        if (!Directory.Exists(name))
            return [name];
        var files = Directory.EnumerateFiles(name)
            .Where(file => (readsHidden ? !IsEditorFile(file) : !IsHidden(file)) && HasEnding(file, endings))
            .Order(StringComparer.Ordinal).ToList();
        return files.Count > 0 ? files : throw new CommandFailure(ExitCodes.BadInput, $"the folder {name} has no file that ends " +
            $"in {string.Join(", ", endings)}", "give the path of the file, or of the subfolder that contains it");
    }
}
