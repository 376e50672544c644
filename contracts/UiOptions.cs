using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>What <c>overlaynet ui</c> tells the process that serves the page.</summary>
/// <param name="Program">Path of <c>overlaynet</c>, which the page's diagnoses and actions are run by.</param>
/// <param name="Listen">HOST:PORT; null: a free port of 127.0.0.1.</param>
/// <param name="Certificate">PEM file with certificate and key; null: one is made where TLS is needed.</param>
/// <param name="PublicUrl">Where browsers reach the page through a reverse proxy; null: they connect directly.</param>
public sealed record UiOptions(string Socket, string Program, string? Listen, string? Certificate, bool AllowChanges, string? PublicUrl);

/// <summary>What a command that the page asked for has said.</summary>
public sealed record UiResult(int Code, string Output, string Error);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(UiOptions))]
[JsonSerializable(typeof(UiResult))]
[JsonSerializable(typeof(string[]))]
public sealed partial class UiJson : JsonSerializerContext;
