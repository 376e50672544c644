namespace OverlayNet.Kernel;

/// <summary>One line of proc_pid_mountinfo(5).</summary>
/// <param name="Root">What is mounted, as a path in its file system.</param>
public sealed record MountEntry(string Device, string Root, string MountPoint, string Type)
{
    public static IEnumerable<MountEntry> Parse(IEnumerable<string> mountInfo) =>
        // ID, parent, device, root, mount point, options, optional fields, "-", type, source, ...
        from fields in mountInfo.Select(line => line.Split(' '))
        let dash = Array.IndexOf(fields, "-")
        where dash >= 5 && dash + 1 < fields.Length
        select new MountEntry(fields[2], Unescape(fields[3]), Unescape(fields[4]), fields[dash + 1]);

    /// <returns>Where this mount shows what the other one has mounted; null: it does not.</returns>
    public string? PathOf(MountEntry other) => other.Device == Device && Root.TrimEnd('/') is var root
        && other.Root.StartsWith($"{root}/", StringComparison.Ordinal)
            ? MountPoint.TrimEnd('/') + other.Root[root.Length..]
            : null;

    private static string Unescape(string path) =>
        path.Replace("\\040", " ").Replace("\\011", "\t").Replace("\\012", "\n").Replace("\\134", "\\");
}
