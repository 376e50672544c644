using System.Reflection;
using System.Text.Json;
using Xunit;
using Xunit.Runner.Common;
using Xunit.Runner.InProc.SystemConsole;
using Xunit.Sdk;
using Xunit.v3;

namespace OverlayNet.TestRunner.Host;

/// <summary>
/// The entry point of a test assembly as a program. It starts in a fraction of the time of <c>dotnet test</c>, so every class can have a
/// process of its own, and it also runs in the guest kernel.
/// </summary>
public static class TestHost
{
    /// <summary>
    /// <c>list</c> prints one <see cref="TestMethod"/> a line. <c>run METHODS RESULTS</c> runs the methods named in one file, one a line,
    /// and appends a <see cref="TestEvent"/> a line to the other. Other arguments are for xunit's own runner.
    /// </summary>
    /// <param name="runElsewhere">Runs the cases and reports their events; null: they run in this process.</param>
    /// <returns>The exit code; that of <c>run</c> is 0 also when tests failed.</returns>
    public static async Task<int> ExecuteAsync(
        Assembly assembly, string[] arguments, Action<IReadOnlyList<ITestCase>, Action<TestEvent>>? runElsewhere = null)
    {
        TestContext.SetForInitialization(diagnosticMessageSink: null, diagnosticMessages: false, internalDiagnosticMessages: false);
        switch (arguments)
        {
            case ["list"]:
                foreach (var cases in (await DiscoverAsync(assembly, classes: null)).GroupBy(FullNameOf))
                    Console.WriteLine(JsonSerializer.Serialize(Describe(cases), RunnerJson.Default.TestMethod));
                return 0;
            case ["run", var methods, var results]:
                await RunAsync(assembly, [.. File.ReadLines(methods)], results, runElsewhere);
                // A thread that a test left behind must not keep the process alive.
                Environment.Exit(0);
                return 0;
            default:
                return await ConsoleRunner.Run(arguments);
        }
    }

    /// <inheritdoc cref="TestMethod.FullName"/>
    public static string FullNameOf(ITestCase test) => $"{test.TestClassName}.{test.TestMethodName}";

    /// <summary>An event of the whole case.</summary>
    public static TestEvent EventOf(ITestCase test, Outcome outcome) =>
        new() { CaseId = test.UniqueID, Method = FullNameOf(test), Name = test.TestCaseDisplayName, Outcome = outcome };

    private static async Task RunAsync(
        Assembly assembly, HashSet<string> methods, string results, Action<IReadOnlyList<ITestCase>, Action<TestEvent>>? runElsewhere)
    {
        Type[] classes = [.. methods.Select(method => assembly.GetType(method[..method.LastIndexOf('.')], throwOnError: true)!).Distinct()];
        var cases = (await DiscoverAsync(assembly, classes)).Where(test => methods.Contains(FullNameOf(test))).ToList();
        await using var output = new StreamWriter(results, append: true) { AutoFlush = true };
        var executor = new XunitTestFramework().GetExecutor(assembly);
        if (runElsewhere is not null)
            runElsewhere(cases, Report);
        else
            await executor.RunTestCases(cases, new EventSink(cases, Report), TestFrameworkOptions.Empty());

        void Report(TestEvent happened)
        {
            lock (output)
                output.WriteLine(JsonSerializer.Serialize(happened, RunnerJson.Default.TestEvent));
        }
    }

    /// <param name="classes">Null: all.</param>
    private static async Task<List<IXunitTestCase>> DiscoverAsync(Assembly assembly, Type[]? classes)
    {
        var found = new List<IXunitTestCase>();
        var options = TestFrameworkOptions.ForDiscovery(new TestAssemblyConfiguration { PreEnumerateTheories = true });
        await new XunitTestFramework().GetDiscoverer(assembly).Find(test =>
        {
            found.Add((IXunitTestCase)test);
            return ValueTask.FromResult(true);
        }, options, classes);
        return found;
    }

    private static TestMethod Describe(IGrouping<string, IXunitTestCase> cases)
    {
        var first = cases.First();
        var collection = first.TestCollection;
        // A collection without a definition only groups classes, such as those that share one boot of the guest.
        var sharesProcess = collection.CollectionDefinition is null
            ? first.TestClass.Class.IsDefined(typeof(CollectionAttribute))
            : collection.CollectionFixtureTypes.Count > 0;
        var categories = first.Traits.GetValueOrDefault("Category") ?? [];
        return new TestMethod
        {
            FullName = cases.Key,
            Cases = cases.Count(),
            Collection = sharesProcess ? collection.TestCollectionDisplayName : null,
            Timing = categories.Contains("Timing"),
            Soak = categories.Contains("Soak"),
        };
    }
}
