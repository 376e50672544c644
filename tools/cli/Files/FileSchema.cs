using System.CommandLine;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Files;

/// <summary>The JSON schema of the files, for editors: made of the command line's options, as the files themselves are read.</summary>
internal static class FileSchema
{
    public static JsonObject Of(IReadOnlyList<FileSection> sections)
    {
        var properties = new JsonObject
        {
            ["name"] = new JsonObject
            {
                ["type"] = "string",
                ["description"] = "Name for the networks, services and floating VIPs in these files, like a Compose project name; " +
                    "'apply --prune' removes objects that were applied under this name and are no longer in the files"
            },
            ["merge"] = new JsonObject
            {
                ["type"] = "boolean",
                ["description"] = "Add this file's backends to existing services with the same tags, instead of replacing the services"
            }
        };
        foreach (var section in sections)
        {
            var settings = Object(section);
            var listed = Object(section);
            ((JsonObject)listed["properties"]!)["name"] = new JsonObject { ["type"] = "string" };
            properties[section.Key] = new JsonObject
            {
                ["description"] = "Objects keyed by name, or a list of objects that each have a 'name'",
                ["oneOf"] = new JsonArray(
                    new JsonObject { ["type"] = "object", ["additionalProperties"] = settings },
                    new JsonObject { ["type"] = "array", ["items"] = listed }),
            };
        }
        return new JsonObject
        {
            ["$schema"] = "http://json-schema.org/draft-07/schema#",
            ["title"] = "Cluster description for 'overlaynet apply'",
            ["type"] = "object",
            ["properties"] = properties,
            ["patternProperties"] = new JsonObject { ["^x-"] = new JsonObject() },
            ["additionalProperties"] = false,
        };
    }

    private static JsonObject Object(FileSection section)
    {
        var properties = new JsonObject();
        foreach (var (option, flag) in section.Create.Creates!.Value.Flags.All)
            properties[option.Key] = Value(option, flag);
        return new JsonObject
        {
            ["type"] = new JsonArray("object", "null"),
            ["properties"] = properties,
            ["required"] = new JsonArray(
                [.. section.Options.Where(option => option.Value.Required).Select(option => (JsonNode?)option.Key)]),
            ["additionalProperties"] = false,
        };
    }

    private static JsonObject Value(SpecOption option, Option flag)
    {
        var value = new JsonObject { ["description"] = flag.Description };
        if (option.Type == OptionType.Word)
            value["enum"] = new JsonArray([.. option.Words.Select(word => (JsonNode?)word.Word)]);
        else
            value["type"] = option.Type == OptionType.Switch ? "boolean"
                : !option.IsRepeatable ? new JsonArray("string", option.Duration is null ? "integer" : "number")
                : FileSection.IsNamed(flag) ? new JsonArray("array", "object", "string", "integer")
                : new JsonArray("array", "string", "integer");
        return value;
    }
}
