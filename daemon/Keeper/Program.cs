using OverlayNet.Daemon.Keeper;

if (args is [var socketPath] && !socketPath.StartsWith('-'))
    return KeeperProcess.Run(socketPath);
Console.Error.WriteLine("usage: overlaynet-keeper SOCKET; overlaynetd or its systemd unit starts this program");
return 2;
