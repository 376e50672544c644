using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet dns</c>: what this node's resolver would answer, and why.</summary>
internal static class DnsCommands
{
    private static readonly string[] Types = ["A", "AAAA", "SRV", "PTR", "TXT", "SOA", "NS", "ANY"];

    public static Command Create(Shell shell) =>
        new CliCommand("dns", "Query and inspect this node's DNS server.", "dns query web", "dns table --network app")
        {
            Query(shell),
            OwnRecords(shell),
            Cache(shell),
            Flush(shell),
        };

    private static CliCommand Query(Shell shell)
    {
        var name = new Argument<string>("NAME") { Description = "DNS name to look up, or an IP address for a reverse (PTR) lookup." };
        var type = Inputs.Word("--type", "DNS record type. Default: A, or PTR for an IP address.", Types);
        var from = Inputs.Text("--from",
            "Resolve the name as this endpoint (name, ID or IP address) would. Default: resolve as the host.", "ENDPOINT");
        var explain = new Option<bool>("--explain")
        {
            Description = "Also print the query's source, the networks searched, and all sections of the DNS response."
        };
        var command = new CliCommand("query", "Look up a name with this node's DNS server and explain the answer.", "dns query web",
            "dns query --explain _http._tcp.web --type SRV --from client") { type, from, explain, name };
        shell.Read(command,
            parsed => DnsApi.Query.With(("name", parsed.GetValue(name)),
                ("type", parsed.GetValue(type)?.ToUpperInvariant() ?? DefaultType(parsed.GetValue(name)!)), ("from",
                    parsed.GetValue(from))), (parsed, body) =>
                    {
                        var report = ApiClient.Parse(body, OverlayNetJson.Default.DnsQueryReport);
                        var output = parsed.InvocationConfiguration.Output;
                        output.WriteLine($"{report.Name} {report.Type}: {report.Rcode}");
                        foreach (var answer in report.Answers)
                            output.WriteLine($"  {answer}");
                        output.WriteLine($"why: {Text.Or(report.Why)} (cluster state revision {Text.Number(report.Revision)})");
                        if (parsed.GetValue(explain))
                            Explain(report, output);
                    });
        return command;
    }

    private static void Explain(DnsQueryReport report, TextWriter output)
    {
        output.WriteLine($"asked as: {report.Source}");
        output.WriteLine($"searched: {Text.Or(string.Join(", ", report.Networks))}");
        output.WriteLine($"answered from: {report.Origin}{(report.Age > 0 ? $", {Text.Number(report.Age)} s old" : "")}");
        if (report.InKernel)
            output.WriteLine("served by: the in-kernel DNS responder (the query does not reach the daemon)");
        if (report.Candidates.Count > 0)
            output.WriteLine($"forwarded to: {string.Join(", ", report.Candidates)}");
        foreach (var record in report.Authority)
            output.WriteLine($"authority: {record}");
        foreach (var record in report.Additional)
            output.WriteLine($"additional: {record}");
    }

    private static CliCommand OwnRecords(Shell shell)
    {
        var network = Objects.ReferenceOption("--network",
            "List only the records of this network. Default: all networks.", NetworksApi.List, shell);
        var command = new CliCommand("table", "List the cluster's DNS records that this node serves.", "dns table",
            "dns table --network app --json") { network };
        shell.Read(command, parsed => DnsApi.Table.With(("network", parsed.GetValue(network))), (parsed, body) =>
        {
            var table = new Table("NETWORK", "NAME", "TTL", "TYPE", "DATA");
            foreach (var record in ApiClient.Parse(body, OverlayNetJson.Default.ListDnsTableEntry))
                table.Add(record.Network, record.Name, Text.Number(record.Ttl), record.Type, record.Data);
            table.Write(parsed.InvocationConfiguration.Output);
        });
        return command;
    }

    private static CliCommand Cache(Shell shell)
    {
        var command = new CliCommand("cache", "List the upstream DNS answers in this node's cache.", "dns cache",
            "dns cache --json");
        shell.Read(command, _ => DnsApi.Cache, (parsed, body) =>
        {
            var table = new Table("NAME", "TYPE", "RCODE", "EXPIRES", "UPSTREAM", "HITS", "BYTES");
            foreach (var answer in ApiClient.Parse(body, OverlayNetJson.Default.ListDnsCacheEntry))
            {
                var expires = answer.SecondsLeft >= 0
                    ? $"in {Text.Number(answer.SecondsLeft)} s"
                    : $"{Text.Number(-answer.SecondsLeft)} s ago (stale)";
                table.Add(answer.Name, answer.Type, answer.Rcode, expires, Text.Or(answer.Upstream), Text.Number(answer.Hits),
                    Text.Number(answer.Bytes));
            }
            table.Write(parsed.InvocationConfiguration.Output);
        });
        return command;
    }

    private static CliCommand Flush(Shell shell)
    {
        var domain = new Argument<string?>("DOMAIN")
        {
            Description = "Flush only this domain and its subdomains. Default: the whole cache.",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var command = new CliCommand("flush", "Flush this node's cache of upstream DNS answers.", "dns flush",
            "dns flush corp.example") { domain };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            await api.SendAsync(DnsApi.Flush.With(("domain", parsed.GetValue(domain))), cancellation);
            parsed.InvocationConfiguration.Output.WriteLine("DNS cache flushed.");
        });
        return command;
    }

    private static string DefaultType(string name) => AddressSyntax.TryParse(name, out _) ? "PTR" : "A";
}
