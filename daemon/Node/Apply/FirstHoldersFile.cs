using System.Text.Json.Serialization;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Daemon.Apply;

/// <summary>Keeps the <see cref="FirstHolders"/> through a reboot, after which this daemon may start before them.</summary>
internal static class FirstHoldersFile
{
    public const string FileName = "port-holders.json";

    public static FirstHolders Open(string stateDirectory, TimeProvider time)
    {
        var file = new StateFile<StoredHolders>(Path.Combine(stateDirectory, FileName), FirstHoldersJson.Default.StoredHolders,
            IfDamaged.Ignore, IfDiskRefuses.Continue)
        { Format = (StoredHolders.KnownFormat, stored => stored.Format) };
        return new(file.Read()?.Holders.OfType<FirstHolder>() ?? [], holders => file.Write(new(StoredHolders.KnownFormat, holders)), time);
    }
}

internal sealed record StoredHolders(int Format, List<FirstHolder> Holders)
{
    public const int KnownFormat = 1;
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(StoredHolders))]
internal sealed partial class FirstHoldersJson : JsonSerializerContext;
