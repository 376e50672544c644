using System.Reflection;
using OverlayNet.Simulation.Histories;
using OverlayNet.Simulation.Time;

namespace OverlayNet.Simulation.Scenarios;

/// <summary>Makes a <see cref="Scenario"/> of a static method that takes a <see cref="Script"/>.</summary>
[AttributeUsage(AttributeTargets.Method, AllowMultiple = true)]
internal sealed class ClusterAttribute(int managers, int workers) : Attribute
{
    public int Managers => managers;

    public int Workers => workers;
}

/// <summary>A history that is written down. After it, the cluster must converge without another command.</summary>
internal sealed record Scenario(MethodInfo Method, ClusterAttribute Cluster)
{
    public static IEnumerable<Scenario> All =>
        from type in typeof(Scenario).Assembly.GetTypes()
        from method in type.GetMethods(BindingFlags.Public | BindingFlags.Static)
        from cluster in method.GetCustomAttributes<ClusterAttribute>()
        select new Scenario(method, cluster);

    public string Name => $"{Method.Name}/{Cluster.Managers}+{Cluster.Workers}";

    public async Task<Violation?> RunAsync(string directory, bool isTraced)
    {
        Determinism.Seed(1);
        await using var cluster = new SimulatedCluster(new World(Cluster.Managers + Cluster.Workers, directory, isTraced));
        await cluster.FormAsync(Cluster.Managers);
        try
        {
            await (Task)Method.Invoke(null, [new Script(cluster)])!;
            await cluster.ConvergeAsync(seed: null);
        }
        catch (OperationCanceledException) when (cluster.World.Violation is not null)
        {
            // The script has ended at the violation.
        }
        return cluster.World.Violation;
    }
}
