// For 'dotnet test'. tools/test runs each class in a process of its own, and decides how many run at once.
[assembly: Xunit.v3.Parallelization(Mode = Xunit.Sdk.ParallelMode.None)]
