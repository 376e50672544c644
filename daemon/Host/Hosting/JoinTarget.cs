using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Hosting;

/// <summary>The token and the managers for a join: those of the request, or else those of the configuration.</summary>
internal sealed class JoinTarget(JoinClusterRequest request, DaemonOptions options)
{
    private const string Reload = "in the daemon's configuration and run 'overlaynet config reload'";

    public IReadOnlyList<string> Hosts => request.Host is { } host ? [host]
        : options.Managers.Count > 0 ? [.. options.Managers.Select(manager => manager.ToString())]
        : throw Refuse.Invalid("missing-field", "host", null, "no manager is given",
            $"give a manager's address as HOST, or set managers {Reload}");

    /// <returns>Null: there is none. An operator may well delete the file once the node has joined.</returns>
    public string? ReadToken()
    {
        try
        {
            return request.Token ?? options.JoinToken
                ?? (File.Exists(options.JoinTokenFile) ? TextFile.Read(options.JoinTokenFile, InputLimit.ConfigurationBytes).Trim() : null);
        }
        catch (InputException e)
        {
            throw BadFile(e.Problem.Message);
        }
    }

    /// <summary>Calls <paramref name="join"/> with the token and each host in turn, until a manager accepts or refuses.</summary>
    public async Task JoinAsync(Func<string, string, Task> join)
    {
        var token = ReadToken() ?? throw (options.JoinTokenFile is not null ? BadFile("there is no such file")
            : Refuse.Invalid("missing-field", "token", null, "no join token is given",
                $"give --token or --token-file, or set join.tokenFile {Reload}"));
        for (var untried = new Queue<string>(Hosts); ;)
        {
            try
            {
                await join(token, untried.Dequeue());
                return;
            }
            catch (RegistryException e) when (e.Status == StatusCodes.Status503ServiceUnavailable && untried.Count > 0)
            {
                // The caller gets the last host's error.
            }
        }
    }

    private RegistryException BadFile(string reason) => Refuse.Invalid("token-invalid", "join.tokenFile", options.JoinTokenFile, reason,
        "write to that file the token that 'overlaynet token show --quiet worker' prints on a manager");
}
