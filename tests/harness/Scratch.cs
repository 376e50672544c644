namespace OverlayNet.TestHarness;

/// <summary>Directories that a test shares with other programs.</summary>
public static class Scratch
{
    /// <summary>Removes one, although a program on its way out (a notify script, a server's child) may still add a file to it.</summary>
    /// <exception cref="TimeoutException">It stays; says why.</exception>
    public static void Remove(string directory)
    {
        var obstacle = "";
        Wait.Until($"{directory} is removed", () =>
        {
            try
            {
                Directory.Delete(directory, recursive: true);
            }
            catch (IOException e)
            {
                obstacle = e.Message;
            }
            return !Directory.Exists(directory);
        }, seen: () => obstacle);
    }
}
