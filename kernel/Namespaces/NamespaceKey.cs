namespace OverlayNet.Kernel;

/// <summary>Tells which paths lead to the same network namespace, without opening it.</summary>
public static class NamespaceKey
{
    /// <summary>The namespace's inode, or the path itself if nothing is there. Valid only while the namespace exists.</summary>
    public static string Of(string path)
    {
        try
        {
            return $"inode {NetworkNamespace.Status(path).Inode}";
        }
        catch (KernelException)
        {
            return path;
        }
    }

    public static bool AreSame(string path, string other) => path == other || Of(path) == Of(other);
}
