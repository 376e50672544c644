using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Files;

/// <summary>An object in the words of a file.</summary>
/// <param name="Section">networks, services or vips.</param>
internal sealed record FileObject(string Section, string Name, IReadOnlyList<Setting> Settings)
{
    /// <summary>What it was converted from; null: unknown.</summary>
    public Place? Place { get; init; }
}

/// <summary>Writes objects as a file that <see cref="ClusterFile"/> reads.</summary>
internal static class ClusterFileWriter
{
    private const int Width = 100;

    public static void Write(TextWriter output, IEnumerable<WantedObject> objects) => Write(output, objects.Select(item => item switch
    {
        { Network: { } network } => new FileObject("networks", network.Name, ObjectWords.Of(item)),
        { Service: { } service } => new FileObject("services", service.Name, ObjectWords.Of(item)),
        _ => new FileObject("vips", item.Vip!.Name, ObjectWords.Of(item)),
    }));

    /// <param name="set">The file's <c>name:</c>; null: none.</param>
    public static void Write(TextWriter output, IEnumerable<FileObject> objects, string? set = null)
    {
        if (set is not null)
            output.WriteLine($"name: {YamlText.Plain(set)}");
        var sections = objects.ToLookup(item => item.Section);
        foreach (var section in new[] { "networks", "services", "vips" })
            Section(output, section, [.. sections[section]]);
    }

    private static void Section(TextWriter output, string key, List<FileObject> objects)
    {
        if (objects.Count == 0)
            return;
        output.WriteLine($"{key}:");
        // Services of several networks may share a name; keys may not.
        var isList = objects.DistinctBy(item => item.Name).Count() < objects.Count;
        foreach (var (_, name, settings) in objects)
        {
            output.WriteLine(
                isList ? $"  - name: {YamlText.Plain(name)}" : $"  {YamlText.Plain(name)}:{(settings.Count == 0 ? " {}" : "")}");
            foreach (var setting in settings)
                Write(output, setting);
        }
    }

    private static void Write(TextWriter output, Setting setting)
    {
        var line = $"    {setting.Key}: {setting.Text}";
        if (setting.One is not null || line.Length <= Width)
        {
            output.WriteLine(line);
            return;
        }
        output.WriteLine($"    {setting.Key}:");
        foreach (var item in setting.Several?.Select(item => $"- {YamlText.Plain(item)}")
            ?? setting.Named!.Select(entry => $"{YamlText.Plain(entry.Key)}: {YamlText.Plain(entry.Value)}"))
            output.WriteLine($"      {item}");
    }
}
