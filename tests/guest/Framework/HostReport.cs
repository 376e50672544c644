using OverlayNet.TestRunner.Host;
using Xunit.Abstractions;
using Xunit.Sdk;

namespace OverlayNet.GuestTests.Framework;

/// <summary>Turns what a guest reports into the messages xunit's own runner would have sent, as it comes.</summary>
internal sealed class HostReport(ITestAssembly assembly, IMessageSink sink)
{
    private readonly Dictionary<ITestCollection, RunSummary> _collections = new(TestCollectionComparer.Instance);
    private readonly Dictionary<ITestClass, RunSummary> _classes = new(TestClassComparer.Instance);
    private readonly Dictionary<ITestMethod, RunSummary> _methods = new(TestMethodComparer.Instance);
    private readonly Dictionary<string, List<TestEvent>> _pending = [];
    private IReadOnlyList<IXunitTestCase> _all = [];

    internal void Run(IReadOnlyList<IXunitTestCase> cases)
    {
        _all = cases;
        sink.OnMessage(new TestAssemblyStarting(cases, assembly, DateTime.Now, "guest kernel", nameof(GuestTestFramework)));
        var total = new RunSummary();
        if (cases.Count > 0)
        {
            var kernel = GuestKernel.Describe();
            var open = new Dictionary<string, IXunitTestCase>();
            foreach (var one in cases)
            {
                if (kernel.SkipReason(one) is { } reason)
                    Case(one, [new TestEvent { Name = one.DisplayName, Outcome = Outcome.Skipped, SkipReason = reason }], "");
                else
                    open[one.UniqueID] = one;
            }
            var log = open.Count == 0 ? "" : Guest.Run([.. open.Values.Select(TestHost.FullNameOf).Distinct()], result =>
            {
                if (result is { Outcome: Outcome.Failed, CaseId: "" })
                    sink.OnMessage(
                        new ErrorMessage(cases, result.ExceptionTypes, result.Messages, result.StackTraces, result.ParentIndices));
                if (!_pending.TryGetValue(result.CaseId, out var results))
                    _pending[result.CaseId] = results = [];
                if (result.Outcome != Outcome.CaseEnded)
                    results.Add(result);
                else if (open.Remove(result.CaseId, out var one))
                    Case(one, results, "");
            });
            foreach (var one in open.Values)
                Case(one, _pending.GetValueOrDefault(one.UniqueID) ?? [], log);
            total = Finish();
        }
        sink.OnMessage(new TestAssemblyFinished(cases, assembly, total.Time, total.Total, total.Failed, total.Skipped));
    }

    private void Case(IXunitTestCase one, List<TestEvent> results, string log)
    {
        var total = new RunSummary();
        Begin(one);
        sink.OnMessage(new TestCaseStarting(one));
        var ended = results.Where(result => result.Outcome != Outcome.Started).ToList();
        foreach (var name in results.Where(result => result.Outcome == Outcome.Started).Select(result => result.Name)
            .Except(ended.Select(result => result.Name)))
            ended.Add(Lost(one, name, $"the guest ended during this test\n{log}"));
        if (ended.Count == 0)
            ended.Add(Lost(one, one.DisplayName, $"the guest ended before this test\n{log}"));
        foreach (var result in ended)
        {
            var test = new XunitTest(one, result.Name);
            sink.OnMessage(new TestStarting(test));
            sink.OnMessage(result.Outcome switch
            {
                Outcome.Passed => new TestPassed(test, result.Seconds, result.Output),
                Outcome.Skipped => new TestSkipped(test, result.SkipReason),
                _ => new TestFailed(test, result.Seconds, result.Output, result.ExceptionTypes, result.Messages, result.StackTraces,
                    result.ParentIndices),
            });
            sink.OnMessage(new TestFinished(test, result.Seconds, result.Output));
            total.Aggregate(new RunSummary
            {
                Total = 1,
                Failed = result.Outcome == Outcome.Failed ? 1 : 0,
                Skipped = result.Outcome == Outcome.Skipped ? 1 : 0,
                Time = result.Seconds,
            });
        }
        sink.OnMessage(new TestCaseFinished(one, total.Time, total.Total, total.Failed, total.Skipped));
        foreach (var summary in (RunSummary[])[_methods[one.TestMethod], _classes[one.TestMethod.TestClass],
            _collections[one.TestMethod.TestClass.TestCollection]])
            summary.Aggregate(total);
    }

    /// <summary>The first case of a collection, class or method starts that; they all finish at the end.</summary>
    private void Begin(IXunitTestCase one)
    {
        var method = one.TestMethod;
        var ofClass = method.TestClass;
        if (_collections.TryAdd(ofClass.TestCollection, new RunSummary()))
            sink.OnMessage(new TestCollectionStarting(CasesOf(ofClass.TestCollection), ofClass.TestCollection));
        if (_classes.TryAdd(ofClass, new RunSummary()))
            sink.OnMessage(new TestClassStarting(CasesOf(ofClass), ofClass));
        if (_methods.TryAdd(method, new RunSummary()))
            sink.OnMessage(new TestMethodStarting(CasesOf(method), method));
    }

    private RunSummary Finish()
    {
        var total = new RunSummary();
        foreach (var (method, sum) in _methods)
            sink.OnMessage(new TestMethodFinished(CasesOf(method), method, sum.Time, sum.Total, sum.Failed, sum.Skipped));
        foreach (var (ofClass, sum) in _classes)
            sink.OnMessage(new TestClassFinished(CasesOf(ofClass), ofClass, sum.Time, sum.Total, sum.Failed, sum.Skipped));
        foreach (var (collection, sum) in _collections)
        {
            sink.OnMessage(new TestCollectionFinished(CasesOf(collection), collection, sum.Time, sum.Total, sum.Failed, sum.Skipped));
            total.Aggregate(sum);
        }
        return total;
    }

    private IEnumerable<ITestCase> CasesOf(ITestCollection collection) =>
        _all.Where(one => TestCollectionComparer.Instance.Equals(one.TestMethod.TestClass.TestCollection, collection));

    private IEnumerable<ITestCase> CasesOf(ITestClass ofClass) =>
        _all.Where(one => TestClassComparer.Instance.Equals(one.TestMethod.TestClass, ofClass));

    private IEnumerable<ITestCase> CasesOf(ITestMethod method) =>
        _all.Where(one => TestMethodComparer.Instance.Equals(one.TestMethod, method));

    private static TestEvent Lost(IXunitTestCase one, string name, string why) => new()
    {
        CaseId = one.UniqueID,
        Name = name,
        Outcome = Outcome.Failed,
        ExceptionTypes = [typeof(InvalidOperationException).FullName!],
        Messages = [why],
        StackTraces = [null],
        ParentIndices = [-1],
    };
}
