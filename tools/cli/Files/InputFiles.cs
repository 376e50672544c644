using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Files;

/// <summary>The texts that a command line names: files, folders, or standard input.</summary>
internal static class InputFiles
{
    public const string StandardInput = "-";
    public const int MaxBytes = 64 << 20;

    /// <param name="endings">Of files in a folder that count, such as <c>.yaml</c>.</param>
    /// <exception cref="CommandFailure">One is not there, or a folder has none.</exception>
    public static List<(string File, string Text)> Read(IEnumerable<string> names, params string[] endings) =>
        [.. names.SelectMany(name => Files(name, endings)).Select(
            file => (file == StandardInput ? "standard input" : file, ReadOne(file)))];

    public static string ReadOne(string file)
    {
        using var stream = file == StandardInput ? Console.OpenStandardInput() : Open(file);
        using var text = new MemoryStream();
        var buffer = new byte[1 << 16];
        int read;
        while ((read = stream.Read(buffer)) > 0)
        {
            text.Write(buffer, 0, read);
            if (text.Length > MaxBytes)
                throw new CommandFailure(ExitCodes.BadInput, $"{file} is larger than {MaxBytes >> 20} MB",
                    "give the path of a smaller text file");
        }
        return SavedText.Read(text.ToArray());
    }

    public static bool IsHidden(string path) => Path.GetFileName(path)[0] == '.';

    public static bool HasEnding(string file, string[] endings) =>
        endings.Contains(Path.GetExtension(file), StringComparer.OrdinalIgnoreCase);

    private static FileStream Open(string file)
    {
        try
        {
            return File.OpenRead(file);
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            throw new CommandFailure(ExitCodes.BadInput, $"there is no file {file}", "give a file, a folder, or - for standard input");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new CommandFailure(ExitCodes.BadInput, $"{file} cannot be read: {e.Reason()}", "make the file readable");
        }
    }

    private static IEnumerable<string> Files(string name, string[] endings)
    {
        if (!Directory.Exists(name))
            return [name];
        var files = Directory.EnumerateFiles(name)
            .Where(file => !IsHidden(file) && HasEnding(file, endings))
            .Order(StringComparer.Ordinal).ToList();
        return files.Count > 0 ? files : throw new CommandFailure(ExitCodes.BadInput, $"the folder {name} has no file that ends " +
            $"in {string.Join(", ", endings)}", "give the path of the file, or of the subfolder that contains it");
    }
}
