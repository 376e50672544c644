// For 'dotnet test'. tools/test runs each class in a process of its own, and decides how many run at once.
[assembly: CollectionBehavior(DisableTestParallelization = true)]
