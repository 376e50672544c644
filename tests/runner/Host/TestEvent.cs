using System.Text.Json.Serialization;

namespace OverlayNet.TestRunner.Host;

/// <summary>What happened to a test.</summary>
public enum Outcome
{
    Started,
    Passed,
    Failed,
    Skipped,

    /// <summary>All tests of a case are over. A theory whose rows are not known in advance is one case with many tests.</summary>
    CaseEnded,
}

/// <summary>One line of a test process's results file.</summary>
public sealed record TestEvent
{
    /// <summary>xunit's id of the test case; empty for a failure that belongs to no test.</summary>
    public string CaseId { get; init; } = "";

    /// <summary>The full name of the class, a dot, and the method's name.</summary>
    public string Method { get; init; } = "";

    /// <summary>The display name, with a theory's arguments.</summary>
    public required string Name { get; init; }
    public required Outcome Outcome { get; init; }
    public decimal Seconds { get; init; }
    public string Output { get; init; } = "";
    public string? SkipReason { get; init; }
    public string[] ExceptionTypes { get; init; } = [];
    public string[] Messages { get; init; } = [];
    public string?[] StackTraces { get; init; } = [];
    public int[] ParentIndices { get; init; } = [];
}

/// <summary>A test method, as a test assembly lists it.</summary>
public sealed record TestMethod
{
    /// <summary>The full name of the class, a dot, and the method's name.</summary>
    public required string FullName { get; init; }

    /// <summary>Number of test cases.</summary>
    public int Cases { get; init; } = 1;

    /// <summary>Name of the collection whose fixture or guest it shares with other classes; null: it shares none.</summary>
    public string? Collection { get; init; }

    /// <summary>Its class or collection has the trait <c>Category=Timing</c>: it depends on timers firing on time.</summary>
    public bool Timing { get; init; }

    /// <summary>It has the trait <c>Category=Soak</c>.</summary>
    public bool Soak { get; init; }
}

[JsonSourceGenerationOptions(UseStringEnumConverter = true)]
[JsonSerializable(typeof(TestEvent))]
[JsonSerializable(typeof(TestMethod))]
internal sealed partial class RunnerJson : JsonSerializerContext;
