using System.Collections.Immutable;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Describes one kind of object to the code that handles all kinds alike: store keys, transactions, the watch stream and snapshots.
/// </summary>
public abstract class ObjectKind(string name)
{
    /// <summary>The first part of a key, and the word for the kind in events, errors and <c>RegistryChange.DeletedKind</c>.</summary>
    public string Name { get; } = name;

    /// <summary>The position in <see cref="Kinds.All"/>.</summary>
    internal int Index { get; set; }

    public static implicit operator string(ObjectKind kind) => kind.Name;

    public override string ToString() => Name;

    /// <summary>The key of an object in the store.</summary>
    public string Key(string id) => $"{Name}/{id}";

    /// <summary>The change that storing this JSON stands for.</summary>
    internal abstract RegistryChange ReadChange(ReadOnlySpan<byte> json);

    /// <summary>Applies a change if it is about this kind.</summary>
    internal abstract void Apply(RegistryChange change, Snapshot.Builder builder);

    internal abstract void CopyFrom(RegistrySnapshot contract, Snapshot.Builder builder);

    internal abstract RegistrySnapshot CopyTo(RegistrySnapshot contract, Snapshot snapshot);

    /// <summary>Turns the builder of this kind's table into the table; an empty table for null.</summary>
    internal abstract object Freeze(object? table);
}

/// <inheritdoc/>
/// <param name="change">Reads and writes the kind's field of a watch message.</param>
/// <param name="list">Reads and writes the kind's field of a whole snapshot.</param>
public sealed class ObjectKind<T>(
    string name, JsonTypeInfo<T> json, Func<T, string> id,
    (Func<RegistryChange, T?> Get, Func<T, RegistryChange> Make) change,
    (Func<RegistrySnapshot, IReadOnlyList<T>?> Get, Func<RegistrySnapshot, List<T>, RegistrySnapshot> Set) list) : ObjectKind(name)
    where T : class
{
    public JsonTypeInfo<T> Json { get; } = json;

    public Func<T, string> IdOf { get; } = id;

    /// <summary>Null: objects are not looked up by name.</summary>
    public Func<T, string>? NameOf { get; init; }

    /// <summary>The network within which a name is unique; null: names are unique in the cluster.</summary>
    public Func<T, string>? NetworkOf { get; init; }

    internal override RegistryChange ReadChange(ReadOnlySpan<byte> text) => change.Make(JsonSerializer.Deserialize(text, Json)!);

    internal override void Apply(RegistryChange one, Snapshot.Builder builder)
    {
        if (change.Get(one) is { } value)
            builder.Put(this, value);
        if (one.DeletedKind == Name && one.DeletedId is { } deleted)
            builder.Delete(this, deleted);
    }

    internal override void CopyFrom(RegistrySnapshot contract, Snapshot.Builder builder)
    {
        foreach (var value in list.Get(contract) ?? [])
            builder.Put(this, value);
    }

    internal override RegistrySnapshot CopyTo(RegistrySnapshot contract, Snapshot snapshot) =>
        list.Set(contract, [.. snapshot.All(this).OrderBy(entry => entry.Key, StringComparer.Ordinal).Select(entry => entry.Value)]);

    internal override object Freeze(object? table) =>
        ((ImmutableDictionary<string, T>.Builder?)table)?.ToImmutable() ?? ImmutableDictionary<string, T>.Empty;
}
