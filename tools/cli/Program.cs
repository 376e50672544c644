using OverlayNet.Tools;

return await CommandLine.RunAsync(args, Console.Out, Console.Error, CancellationToken.None);
