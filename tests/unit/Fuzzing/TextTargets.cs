using System.Text;
using OverlayNet.UnitTests.Input;

namespace OverlayNet.UnitTests.Fuzzing;

/// <summary>Each text format, from the file on disk to the converted objects.</summary>
internal static class TextTargets
{
    public static IEnumerable<FuzzTarget> All => SampleFiles.ByFormat.Select(sample =>
        new FuzzTarget(sample.Key, [Encoding.UTF8.GetBytes(sample.Value)], (input, directory) =>
        {
            var (result, messages) = Readers.Read(sample.Key, input, directory);
            Assert.True(result is not null || messages.Length > 0, "refused without a reason");
            return result is not null;
        }));
}
