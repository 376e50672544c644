namespace OverlayNet.Contracts.Routes;

/// <summary>Routes about network policy. The policy itself is a field of its network.</summary>
public static class PolicyApi
{
    public static readonly ApiOperation<PolicyChange, Network> Change = new("PATCH", "/v1/networks/{ref}/policy", Access.Manage,
        "Add or remove rules of a network's policy, or set its modes");

    public static readonly ApiOperation<NoBody, List<NetworkFlows>> Flows = new("GET", "/v1/policy/flows", Access.Local,
        "List the flows that all nodes have recorded")
    { Query = [new("network", "name or ID of a network; default: all that have a policy")] };

    public static readonly ApiOperation<NoBody, List<CheckedFlow>> Check = new("GET", "/v1/policy/check", Access.Local,
        "Say whether the policy allows a connection, and by which rule")
    {
        Query =
        [
            new("from", "a container, a group, or host"), new("to", "a service, container, group or address, with :PORT[/udp] or :icmp"),
            new("network", "name or ID of the network; default: all that have both ends"),
        ],
    };
}
