using System.Collections.Concurrent;
using Xunit.Sdk;

namespace OverlayNet.TestRunner.Host;

/// <summary>Turns xunit's messages about the cases into <see cref="TestEvent"/>s.</summary>
internal sealed class EventSink(IEnumerable<ITestCase> cases, Action<TestEvent> report) : IMessageSink
{
    private readonly ILookup<string, ITestCase> _cases = cases.ToLookup(test => test.UniqueID);

    /// <summary>Display names by test id: only the first message of a test has its name.</summary>
    private readonly ConcurrentDictionary<string, string> _names = new();

    public bool OnMessage(IMessageSinkMessage message)
    {
        if (message is ITestStarting started)
            _names[started.TestUniqueID] = started.TestDisplayName;
        if (EventOf(message) is { } happened)
            report(happened);
        return true;
    }

    private TestEvent? EventOf(IMessageSinkMessage message) => message switch
    {
        ITestStarting started => EventOf(started, Outcome.Started),
        ITestPassed passed => EventOf(passed, Outcome.Passed),
        ITestSkipped skipped => EventOf(skipped, Outcome.Skipped) with { SkipReason = skipped.Reason },
        // Also the clean-up of one test.
        IErrorMetadata failure and ITestMessage test => WithFailure(EventOf(test, Outcome.Failed), failure),
        IErrorMetadata failure => WithFailure(new TestEvent { Name = "clean-up of a fixture", Outcome = Outcome.Failed }, failure),
        ITestCaseFinished finished => EventOfCase(finished, Outcome.CaseEnded),
        _ => null,
    };

    private TestEvent EventOfCase(ITestCaseMessage message, Outcome outcome) =>
        TestHost.EventOf(_cases[message.TestCaseUniqueID].First(), outcome);

    private TestEvent EventOf(ITestMessage message, Outcome outcome) => EventOfCase(message, outcome) with
    {
        Name = _names[message.TestUniqueID],
        Seconds = (message as ITestResultMessage)?.ExecutionTime ?? 0,
        Output = (message as ITestResultMessage)?.Output ?? "",
    };

    private static TestEvent WithFailure(TestEvent failed, IErrorMetadata failure) => failed with
    {
        ExceptionTypes = [.. failure.ExceptionTypes.Select(type => type ?? "")],
        Messages = failure.Messages,
        StackTraces = failure.StackTraces,
        ParentIndices = failure.ExceptionParentIndices,
    };
}
