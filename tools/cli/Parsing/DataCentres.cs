using System.CommandLine;
using System.Text;
using System.Text.Json.Nodes;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Parsing;

/// <summary><c>--dc all</c>: one read in this cluster and in each peer. One that fails is named, and stops no other.</summary>
internal static class DataCentres
{
    public const string All = "all";

    public static bool IsRead(Command command) => command.Name is "ls" or "inspect" or "backends";

    /// <param name="asJson">The answers are one object, by the names of the data centres.</param>
    /// <returns>The exit code: 0 if any has answered.</returns>
    public static async Task<int> ReadAllAsync(ParseResult parsed, Func<string?, ApiClient> connect, bool asJson,
        Func<ParseResult, ApiClient, CancellationToken, Task> read, CancellationToken cancellation)
    {
        using var here = connect(null);
        var own = (await here.CallAsync(NodesApi.List, cancellation))[0].Dc;
        var peers = await here.CallAsync(PeeringApi.List, cancellation);
        var (invocation, answers) = (parsed.InvocationConfiguration, new Dictionary<string, string>());
        var output = invocation.Output;
        foreach (var name in peers.Select(peer => peer.Name).Prepend(null))
        {
            using var api = connect(name);
            using var text = new StringWriter();
            invocation.Output = text;
            try
            {
                await read(parsed, api, cancellation);
                answers[name ?? own] = text.ToString();
            }
            catch (CommandFailure failure)
            {
                invocation.Error.WriteLine($"overlaynet: data centre {name ?? own} is missing from the output: {failure.Message}");
            }
        }
        if (asJson)
            Shell.WriteJson(output, Encoding.UTF8.GetBytes(
                new JsonObject(answers.Select(answer => KeyValuePair.Create(answer.Key, JsonNode.Parse(answer.Value)))).ToJsonString()));
        else
            output.Write(string.Join('\n', answers.Select(answer => $"{answer.Key}:\n{answer.Value}")));
        return answers.Count > 0 ? ExitCodes.Ok : ExitCodes.Failed;
    }
}
