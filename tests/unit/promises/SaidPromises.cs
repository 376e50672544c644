using System.Reflection.Metadata;
using System.Reflection.Metadata.Ecma335;
using System.Reflection.PortableExecutable;
using OverlayNet.TestHarness.Compatibility;

namespace OverlayNet.UnitTests.Promises;

/// <summary>
/// Words that have no type to be found by: codes of errors, kinds of events, names of metrics and checks, labels, keys of plugins'
/// configurations. They are texts of the programs, and a text that no program has any more is said by none.
/// </summary>
internal static class SaidPromises
{
    public static void List(PromiseList list)
    {
        foreach (var word in Strings().Where(text => text.Length > 0 && !text.Any(char.IsWhiteSpace)))
            list.Add($"says {word}");
    }

    /// <summary>Every string literal of the programs.</summary>
    public static IEnumerable<string> Strings()
    {
        foreach (var file in Directory.GetFiles(AppContext.BaseDirectory, "*.dll").Where(IsOurs))
        {
            using var image = new PEReader(File.OpenRead(file));
            var metadata = image.GetMetadataReader();
            for (var text = MetadataTokens.UserStringHandle(1); !text.IsNil; text = metadata.GetNextHandle(text))
                yield return metadata.GetUserString(text);
        }
    }

    private static bool IsOurs(string path) => Path.GetFileName(path) is "overlaynetd.dll" or "overlaynet.dll"
        || (Path.GetFileName(path).StartsWith("OverlayNet.", StringComparison.Ordinal)
            && !Path.GetFileName(path).Contains("Test", StringComparison.Ordinal));
}
