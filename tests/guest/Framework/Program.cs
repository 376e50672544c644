using OverlayNet.TestRunner.Host;
using Xunit.Sdk;

[assembly: Xunit.v3.Parallelization(Mode = ParallelMode.None)]

namespace OverlayNet.GuestTests.Framework;

/// <summary>Started twice for a run: on the host, where it boots the guest and relays the results, and in the guest.</summary>
internal static class Program
{
    private static async Task<int> Main(string[] arguments)
    {
        if (arguments is ["list" or "run", ..])
            return await TestHost.ExecuteAsync(typeof(Program).Assembly, arguments, Guest.IsInside ? null : RunInGuest);
        Console.Error.WriteLine("these tests need the guest kernel; run 'tools/test guest'");
        return 2;
    }

    private static void RunInGuest(IReadOnlyList<ITestCase> cases, Action<TestEvent> report)
    {
        var kernel = GuestKernel.Describe();
        var unfinished = new Dictionary<string, ITestCase>();
        foreach (var test in cases)
        {
            if (kernel.SkipReason(test) is { } reason)
                End(test, TestHost.EventOf(test, Outcome.Skipped) with { SkipReason = reason });
            else
                unfinished[test.UniqueID] = test;
        }

        var log = Guest.Run([.. unfinished.Values.Select(TestHost.FullNameOf).Distinct()], happened =>
        {
            if (happened.Outcome == Outcome.CaseEnded)
                unfinished.Remove(happened.CaseId);
            report(happened);
        });
        foreach (var test in unfinished.Values)
            End(test, TestHost.EventOf(test, Outcome.Failed) with { Messages = [$"the guest ended before this test did\n{log}"] });

        void End(ITestCase test, TestEvent result)
        {
            report(result);
            report(TestHost.EventOf(test, Outcome.CaseEnded));
        }
    }
}
