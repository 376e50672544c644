using System.Text.Json.Serialization;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Agent;

[JsonSourceGenerationOptions(
    GenerationMode = JsonSourceGenerationMode.Metadata,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    Converters = [typeof(IPAddressConverter), typeof(CamelCaseEnumConverter<EndpointState>), typeof(CamelCaseEnumConverter<EndpointKind>),
        typeof(CamelCaseEnumConverter<CheckKind>)])]
[JsonSerializable(typeof(EndpointEdit))]
[JsonSerializable(typeof(ReserveRecord))]
internal sealed partial class RestartJson : JsonSerializerContext;
