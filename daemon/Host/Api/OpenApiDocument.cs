using System.Net;
using System.Text.Json.Nodes;
using System.Text.Json.Schema;
using System.Text.Json.Serialization.Metadata;
using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;

namespace OverlayNet.Daemon.Api;

/// <summary>The OpenAPI 3.1 document of the API, made from the table of routes and the JSON contracts.</summary>
internal static partial class OpenApiDocument
{
    private static readonly JsonSchemaExporterOptions SchemaOptions = new()
    {
        TreatNullObliviousAsNonNullable = true,
        TransformSchemaNode = (context, schema) => DescribeAddresses(context, WithOptionalNulls(context, schema)),
    };

    private static readonly Lazy<string> Lazily = new(() => Build(ManagerRoutes.All).ToJsonString());

    public static string Text => Lazily.Value;

    public static JsonObject Build(IEnumerable<ApiRoute> routes)
    {
        var paths = new JsonObject();
        var schemas = new JsonObject();
        foreach (var route in routes)
        {
            if (paths[route.Path] is not JsonObject path)
                paths[route.Path] = path = [];
            path[route.Method.ToLowerInvariant()] = Operation(route, schemas);
        }
        return new JsonObject
        {
            ["openapi"] = "3.1.0",
            ["info"] = new JsonObject
            {
                ["title"] = "OverlayNet API",
                ["version"] = Protocol.Release,
                ["description"] = "Connect through the daemon's Unix socket, or over TLS 1.3 with a cluster client certificate. " +
                    $"The {Protocol.Header} header carries the protocol version ({Protocol.Version}). Responses carry the " +
                    $"cluster state revision in {Protocol.RevisionHeader}.",
            },
            ["paths"] = paths,
            ["components"] = new JsonObject
            {
                ["schemas"] = schemas,
                ["securitySchemes"] = new JsonObject
                {
                    ["clusterCertificate"] = OfType("mutualTLS"),
                    ["peerSecret"] = new JsonObject { ["type"] = "http", ["scheme"] = Security.PeerSecrets.Scheme },
                },
            },
        };
    }

    private static JsonObject Operation(ApiRoute route, JsonObject schemas)
    {
        var operation = new JsonObject
        {
            ["operationId"] = OperationIds.Of(route),
            ["tags"] = new JsonArray(OperationIds.TagOf(route)),
            ["summary"] = route.Summary,
            ["description"] = $"{route.Summary}. " + route.Access switch
            {
                Access.Anyone => "No client certificate is required.",
                Access.Read => "Allowed for every node of the cluster.",
                Access.Local => "Allowed only on the node's local Unix socket.",
                Access.OwnNode => "Allowed for managers and on the local Unix socket. A worker may act only on its own node.",
                Access.Peer => "Allowed only for the managers of a peer cluster.",
                _ => "Allowed for managers and on a manager's local Unix socket.",
            },
            ["parameters"] = new JsonArray([.. Parameters(route)]),
            ["responses"] = Responses(route, schemas),
            ["security"] = route.Access is Access.Anyone or Access.Local
                ? new JsonArray()
                : new JsonArray(new JsonObject { [route.Access == Access.Peer ? "peerSecret" : "clusterCertificate"] = new JsonArray() }),
        };
        if (route.Request is not null)
        {
            operation["requestBody"] = new JsonObject
            {
                ["required"] = true,
                ["content"] = new JsonObject { ["application/json"] = new JsonObject { ["schema"] = Reference(route.Request, schemas) } },
            };
        }
        return operation;
    }

    private static IEnumerable<JsonObject> Parameters(ApiRoute route)
    {
        foreach (var name in PathParameter().Matches(route.Path).Select(match => match.Groups[1].Value))
        {
            yield return Parameter(name, "path", OfType("string"), name switch
            {
                "ref" => "the object's name, its id, or the first four or more characters of its id",
                "set" => "the floating VIP's id, or group-NAME for a sync group",
                _ => $"the object's {name}",
            });
        }
        foreach (var (name, meaning, isFlag, isList) in route.Query)
            yield return Parameter(name, "query", isList ? ArrayOf(OfType("string")) : OfType(isFlag ? "boolean" : "string"), meaning);
        if (route.AcceptsIfMatch)
            yield return Parameter("If-Match", "header", OfType("string"), "fail with status 412 unless the object has one of these ETags");
    }

    private static JsonObject Responses(ApiRoute route, JsonObject schemas)
    {
        var success = route.Success == HttpStatusCode.NoContent
            ? new JsonObject { ["description"] = "The request succeeded. The response has no body." }
            : Content("The request succeeded.", route.ContentType, Reference(route.Response, schemas));
        var headers = success["headers"] = new JsonObject { ["Warning"] = Header("299: a query parameter had no effect; 199: advice") };
        if (ConditionalRequest.HasTag(route.Response?.Type) && route.Method != "DELETE")
            headers["ETag"] = Header("the object's version, for If-Match");
        var responses = new JsonObject { [Registry.Names.Text((int)route.Success)] = success };
        if (route.AcceptsIfMatch)
            responses["412"] = Error("The object does not match If-Match. Nothing was changed.");
        responses["default"] = Error("The request failed. The body has a stable code, a message and a remedy.");
        return responses;

        JsonObject Error(string meaning) => Content(meaning, "application/json", Reference(OverlayNetJson.Default.ErrorBody, schemas));
    }

    private static JsonObject OfType(string type) => new() { ["type"] = type };

    private static JsonObject ArrayOf(JsonNode? items) => new() { ["type"] = "array", ["items"] = items };

    private static JsonObject Header(string meaning) => new() { ["description"] = meaning, ["schema"] = OfType("string") };

    private static JsonObject Parameter(string name, string place, JsonObject schema, string meaning) => new()
    {
        ["name"] = name,
        ["in"] = place,
        ["required"] = place == "path",
        ["description"] = meaning,
        ["schema"] = schema,
    };

    private static JsonObject Content(string description, string contentType, JsonNode? schema) => new()
    {
        ["description"] = description,
        ["content"] = new JsonObject { [contentType] = schema is null ? new JsonObject() : new JsonObject { ["schema"] = schema } },
    };

    private static JsonNode? Reference(JsonTypeInfo? type, JsonObject schemas)
    {
        if (type is null)
            return null;
        if (type is { Kind: JsonTypeInfoKind.Enumerable, ElementType: { } element })
            return ArrayOf(element == typeof(string) ? OfType("string") : Reference(type.Options.GetTypeInfo(element), schemas));
        var name = type.Type.Name;
        if (!schemas.ContainsKey(name))
            schemas[name] = Schema(type);
        return new JsonObject { ["$ref"] = $"#/components/schemas/{name}" };
    }

    // References inside an exported schema count from its own root; exported apart, they have to be told where it lies.
    private static JsonNode Schema(JsonTypeInfo type)
    {
        var schema = type.GetJsonSchemaAsNode(SchemaOptions);
        Rebase(schema, $"#/components/schemas/{type.Type.Name}");
        return schema;
    }

    private static void Rebase(JsonNode? node, string root)
    {
        if (node is JsonArray array)
        {
            foreach (var item in array)
                Rebase(item, root);
        }
        if (node is not JsonObject objectNode)
            return;
        if (objectNode["$ref"]?.GetValueKind() == System.Text.Json.JsonValueKind.String)
            objectNode["$ref"] = root + objectNode["$ref"]!.GetValue<string>()[1..];
        foreach (var (_, child) in objectNode)
            Rebase(child, root);
    }

    // The exporter requires every constructor parameter, but a null is left out of responses.
    private static JsonNode WithOptionalNulls(JsonSchemaExporterContext context, JsonNode schema)
    {
        if ((schema as JsonObject)?["required"] is JsonArray required)
            required.RemoveAll(name => context.TypeInfo.Properties.Any(one => one.IsGetNullable && one.Name == (string?)name));
        return schema;
    }

    private static JsonNode DescribeAddresses(JsonSchemaExporterContext context, JsonNode schema)
    {
        var type = Nullable.GetUnderlyingType(context.TypeInfo.Type) ?? context.TypeInfo.Type;
        if (type == typeof(IPAddress))
            return new JsonObject { ["type"] = new JsonArray("string", "null"), ["description"] = "IPv4 or IPv6 address" };
        if (type == typeof(IPNetwork))
            return new JsonObject { ["type"] = new JsonArray("string", "null"), ["description"] = "prefix in CIDR form" };
        // The exporter leaves out the items of a list whose elements have their own converter.
        if (context.TypeInfo is { Kind: JsonTypeInfoKind.Enumerable, ElementType: var element } && schema["$ref"] is null
            && (element == typeof(IPAddress) || element == typeof(IPNetwork)))
            schema["items"] = OfType("string");
        return schema;
    }

    [GeneratedRegex(@"\{(\w+)\}")]
    private static partial Regex PathParameter();
}
