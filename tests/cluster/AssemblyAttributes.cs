// Clusters mostly wait, so a few run side by side. Collections that judge how soon something is seen say that they want to be alone.
[assembly: Xunit.v3.Parallelization(MaxThreads = 3)]
