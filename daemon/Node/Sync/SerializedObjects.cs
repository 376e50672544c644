using System.Collections.Immutable;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace OverlayNet.Daemon.Sync;

/// <summary>Writes the objects of one kind as a JSON array, again and again, and serializes only those that changed in between.</summary>
internal sealed class SerializedObjects<T>(JsonTypeInfo<T> type) where T : class
{
    private const int FlushAtBytes = 32 * 1024;
    private readonly Dictionary<string, (T Source, byte[] Json)> _known = [];
    private ImmutableDictionary<string, T>? _last;

    /// <param name="objects">By id.</param>
    public void Write(Utf8JsonWriter writer, string name, ImmutableDictionary<string, T> objects)
    {
        if (objects != _last)
            Update(objects);
        writer.WriteStartArray(name);
        foreach (var (_, json) in _known.Values)
        {
            writer.WriteRawValue(json, skipInputValidation: true);
            if (writer.BytesPending > FlushAtBytes)
                writer.Flush();
        }
        writer.WriteEndArray();
    }

    private void Update(ImmutableDictionary<string, T> objects)
    {
        foreach (var (id, item) in objects)
        {
            if (!ReferenceEquals(_known.GetValueOrDefault(id).Source, item))
                _known[id] = (item, JsonSerializer.SerializeToUtf8Bytes(item, type));
        }
        if (_known.Count > objects.Count)
        {
            foreach (var id in _known.Keys.Where(id => !objects.ContainsKey(id)).ToList())
                _known.Remove(id);
        }
        _last = objects;
    }
}
