using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Commands;

/// <summary>A status report for people.</summary>
internal static class StatusView
{
    public static void Write(TextWriter output, StatusReport status)
    {
        foreach (var (index, line) in StatusVerdict.Lines(status).Index())
            output.WriteLine(index == 0 ? $"{"Verdict:",-10}{line}" : $"  {line}");
        output.WriteLine();
        Line(output, "Daemon", status.Daemon + (status.Pid is { } pid ? $" (pid {Text.Number(pid)})" : "") +
            (status.Version.Length > 0 ? $", version {status.Version}" : ""));
        Line(output, "Node", status.NodeId is null
            ? NoNode(status)
            : $"{status.NodeName} ({status.NodeId}){(status.Role is { } role ? $", {Text.Role(role, status.Witness)}" : "")}");
        if (status.NodeId is not null)
        {
            Line(output, "Cluster", Text.Or(status.ClusterId));
            Line(output, "Revision", $"{Text.Number(status.AppliedRevision)} applied on this node, " +
                $"{Text.Number(status.RegistryRevision)} is the latest known cluster state " +
                $"(lag {Text.Number(Math.Max(0, status.RegistryRevision - status.AppliedRevision))})");
            Line(output, "Managers", (status.ManagersReachable ? "reachable" : "NOT reachable, serving from cached state")
                + (status.SecondsSinceManager is { } since ? $", last contact {Text.Seconds(since)} ago" : "")
                + (status.Managers.Count > 0 ? $": {string.Join(", ", status.Managers)}" : ""));
        }
        if (status.Health is { } health)
            WriteHealth(output, health);
        Section(output, "PARTS", Parts(status), status.Parts.Count);
        Section(output, "NODES", Nodes(status), status.Nodes.Count);
        Section(output, "NETWORKS", Networks(status), status.Networks.Count);
        Section(output, "SERVICES", Services(status), status.Services.Count);
        if (status.Missing.Count == 0)
            return;
        output.WriteLine();
        output.WriteLine("MISSING IN THIS KERNEL");
        foreach (var missing in status.Missing)
            output.WriteLine($"  {missing}");
    }

    private static void Line(TextWriter output, string name, string value) => output.WriteLine($"{name + ":",-10}{value}");

    private static string NoNode(StatusReport status) =>
        status.Daemon == "running" ? "not a member of a cluster: run 'overlaynet init' or 'overlaynet join'" : "unknown";

    private static void Section(TextWriter output, string title, Table table, int rows)
    {
        if (rows == 0)
            return;
        output.WriteLine();
        output.WriteLine(title);
        table.Write(output, "  ");
    }

    private static void WriteHealth(TextWriter output, HealthSummary health)
    {
        var counts = Text.Or(string.Join(", ",
            health.Entries.CountBy(entry => entry.State).Select(count => $"{Text.Number(count.Value)} {Text.Word(count.Key)}")));
        Line(output, "Health", health.Stale ? $"STALE, because {health.StaleReason}; last known: {counts}" : counts);
        var table = new Table("KIND", "NAME", "HEALTH", "SINCE", "REASON");
        foreach (var entry in health.Entries.Where(entry => entry.State != HealthState.Ok || entry.Idle))
            table.Add(entry.Kind, entry.Network is null ? entry.Name : $"{entry.Network}/{entry.Name}", Text.Word(entry.State),
                Text.Or(entry.Since?.ToString("u", CultureInfo.InvariantCulture)), entry.Reason);
        Section(output, "CLUSTER HEALTH", table, table.Rows.Count());
    }

    private static Table Parts(StatusReport status)
    {
        var table = new Table("PART", "STATE", "REVISION", "DETAIL", "LAST ERROR");
        foreach (var part in status.Parts)
        {
            var error = part.LastError is null
                ? "-"
                : part.LastErrorAt is { } at
                    ? string.Create(CultureInfo.InvariantCulture, $"{at.ToLocalTime():yyyy-MM-dd HH:mm:ss} {part.LastError}")
                    : part.LastError;
            var state = part.HasFailed() ? "FAILED" : part.Ok ? "ok" : "degraded";
            table.Add(part.Name, state, Text.Number(part.Revision), Text.Or(part.Detail), error);
        }
        return table;
    }

    private static Table Nodes(StatusReport status)
    {
        var table = new Table("NODE", "ROLE", "STATE", "ADDRESS", "REVISION", "LAG", "HEARTBEAT");
        foreach (var node in status.Nodes)
            table.Add(node.Name, Text.Role(node.Role, node.Witness), Text.Word(node.State), node.Address.ToString(),
                Text.Number(node.AppliedRevision), Text.Number(node.Lag), Text.Seconds(node.SecondsSinceHeartbeat));
        return table;
    }

    private static Table Networks(StatusReport status)
    {
        var table = new Table("NETWORK", "VNI", "SUBNETS", "HERE", "NAMESPACE", "LOCAL", "REMOTE");
        foreach (var network in status.Networks)
            table.Add(network.Name, Text.Number(network.Vni), Text.Or(network.Subnets), network.Present ? "yes" : "no",
                Text.Or(network.Netns), Text.Number(network.LocalEndpoints), Text.Number(network.RemoteEndpoints));
        return table;
    }

    private static Table Services(StatusReport status)
    {
        var table = new Table("SERVICE", "NETWORK", "VIP", "HEALTHY", "BALANCER", "WHY");
        foreach (var service in status.Services)
            table.Add(service.Name, service.Network, Text.Or(service.Vip), $"{Text.Number(service.Healthy)}/{Text.Number(service.Total)}",
                Text.Or(service.Balancer), Text.Or(service.Why) + (service.Schedulers is { } used ? $"; scheduler {used}" : ""));
        return table;
    }
}
