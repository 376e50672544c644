using System.Reflection;
using System.Text.Json;
using Xunit;
using Xunit.Abstractions;
using Xunit.Sdk;

namespace OverlayNet.TestRunner.Host;

/// <summary>
/// The entry point of a test assembly as a program. It starts in a fraction of the time of <c>dotnet test</c>, so every class can have a
/// process of its own, and it also runs in the guest kernel.
/// </summary>
public static class TestHost
{
    /// <summary>
    /// <c>list</c> prints one <see cref="TestMethod"/> a line. <c>run METHODS RESULTS</c> runs the methods named in one file, one a line,
    /// and appends a <see cref="TestEvent"/> a line to the other.
    /// </summary>
    /// <param name="makeFramework">Null: xunit's own.</param>
    /// <returns>The exit code: 0 also when tests failed.</returns>
    public static int Execute(Assembly assembly, string[] arguments, Func<IMessageSink, XunitTestFramework>? makeFramework = null)
    {
        var diagnostics = new Sink(_ => { });
        using var framework = makeFramework?.Invoke(diagnostics) ?? new XunitTestFramework(diagnostics);
        switch (arguments)
        {
            case ["list"]:
                foreach (var cases in Discover(framework, assembly, classes: null).GroupBy(FullNameOf))
                    Console.WriteLine(JsonSerializer.Serialize(Describe(cases), RunnerJson.Default.TestMethod));
                return 0;
            case ["run", var methods, var results]:
                Run(framework, assembly, [.. File.ReadLines(methods)], results);
                // A thread that a test left behind must not keep the process alive.
                Environment.Exit(0);
                return 0;
            default:
                Console.Error.WriteLine("this program is started by tools/test; run that, or 'dotnet test'");
                return 2;
        }
    }

    /// <inheritdoc cref="TestMethod.FullName"/>
    public static string FullNameOf(ITestCase test) => $"{test.TestMethod.TestClass.Class.Name}.{test.TestMethod.Method.Name}";

    private static void Run(XunitTestFramework framework, Assembly assembly, HashSet<string> methods, string results)
    {
        var classes = methods.Select(method => method[..method.LastIndexOf('.')]).Distinct().ToList();
        var cases = Discover(framework, assembly, classes).Where(test => methods.Contains(FullNameOf(test))).ToList();
        using var output = new StreamWriter(results, append: true) { AutoFlush = true };
        using var finished = new ManualResetEventSlim();
        using var executor = framework.GetExecutor(assembly.GetName());
        executor.RunTests(cases, new Sink(message =>
        {
            if (EventOf(message) is { } happened)
            {
                lock (output)
                    output.WriteLine(JsonSerializer.Serialize(happened, RunnerJson.Default.TestEvent));
            }
            if (message is ITestAssemblyFinished)
                finished.Set();
        }), new DefaultOptions());
        finished.Wait();
    }

    /// <param name="classes">Full names; null: all.</param>
    private static List<ITestCase> Discover(XunitTestFramework framework, Assembly assembly, List<string>? classes)
    {
        var found = new List<ITestCase>();
        using var complete = new SemaphoreSlim(0);
        var sink = new Sink(message =>
        {
            if (message is ITestCaseDiscoveryMessage discovered)
                found.Add(discovered.TestCase);
            else if (message is IDiscoveryCompleteMessage)
                complete.Release();
        });
        using var discoverer = framework.GetDiscoverer(new ReflectionAssemblyInfo(assembly));
        if (classes is null)
        {
            discoverer.Find(includeSourceInformation: false, sink, new DefaultOptions());
            complete.Wait();
        }
        foreach (var name in classes ?? [])
        {
            discoverer.Find(name, includeSourceInformation: false, sink, new DefaultOptions());
            complete.Wait();
        }
        return found;
    }

    private static TestMethod Describe(IGrouping<string, ITestCase> cases)
    {
        var first = cases.First();
        var collection = first.TestMethod.TestClass.TestCollection;
        var definition = collection.CollectionDefinition?.ToRuntimeType();
        // A collection without a definition only groups classes, such as those that share one boot of the guest.
        var sharesProcess = definition?.GetInterfaces()
            .Any(type => type.IsGenericType && type.GetGenericTypeDefinition() == typeof(ICollectionFixture<>))
            ?? first.TestMethod.TestClass.Class.GetCustomAttributes(typeof(CollectionAttribute)).Any();
        // xunit does not pass the traits of a collection's definition on to its tests.
        var categories = (collection.CollectionDefinition?.GetCustomAttributes(typeof(TraitAttribute)) ?? [])
            .Select(trait => trait.GetConstructorArguments().ToList()).Where(pair => pair[0] is "Category").Select(pair => (string)pair[1])
            .Concat(first.Traits.GetValueOrDefault("Category") ?? []).ToList();
        return new TestMethod
        {
            FullName = cases.Key,
            Cases = cases.Count(),
            Collection = sharesProcess ? collection.DisplayName : null,
            Timing = categories.Contains("Timing"),
            Soak = categories.Contains("Soak"),
        };
    }

    private static TestEvent? EventOf(IMessageSinkMessage message) => message switch
    {
        ITestStarting started => EventOf(started, Outcome.Started),
        ITestPassed passed => EventOf(passed, Outcome.Passed),
        ITestSkipped skipped => EventOf(skipped, Outcome.Skipped) with { SkipReason = skipped.Reason },
        // Also the clean-up of one test.
        IFailureInformation failure and ITestMessage test => WithFailure(EventOf(test, Outcome.Failed), failure),
        IFailureInformation failure => WithFailure(new TestEvent { Name = "clean-up of a fixture", Outcome = Outcome.Failed }, failure),
        ITestCaseFinished { TestCase: var test } =>
            new TestEvent { CaseId = test.UniqueID, Method = FullNameOf(test), Name = test.DisplayName, Outcome = Outcome.CaseEnded },
        _ => null,
    };

    private static TestEvent EventOf(ITestMessage message, Outcome outcome) => new()
    {
        CaseId = message.TestCase.UniqueID,
        Method = FullNameOf(message.TestCase),
        Name = message.Test.DisplayName,
        Outcome = outcome,
        Seconds = (message as ITestResultMessage)?.ExecutionTime ?? 0,
        Output = (message as ITestResultMessage)?.Output ?? "",
    };

    private static TestEvent WithFailure(TestEvent failed, IFailureInformation failure) => failed with
    {
        ExceptionTypes = failure.ExceptionTypes,
        Messages = failure.Messages,
        StackTraces = failure.StackTraces,
        ParentIndices = failure.ExceptionParentIndices,
    };

    private sealed class Sink(Action<IMessageSinkMessage> action) : LongLivedMarshalByRefObject, IMessageSink
    {
        public bool OnMessage(IMessageSinkMessage message)
        {
            action(message);
            return true;
        }
    }

    /// <summary>No option set: xunit's defaults, and what the assembly's attributes say.</summary>
    private sealed class DefaultOptions : ITestFrameworkDiscoveryOptions, ITestFrameworkExecutionOptions
    {
        public TValue GetValue<TValue>(string name) => default!;

        public void SetValue<TValue>(string name, TValue value) => throw new NotSupportedException(name);
    }
}
