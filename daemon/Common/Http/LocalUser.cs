using System.Globalization;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Http;

/// <summary>Names the person behind a process that calls the unix socket.</summary>
internal static class LocalUser
{
    private const uint Root = 0, NoLoginUid = uint.MaxValue;

    public static string Of(PeerCredentials peer) =>
        Describe(peer.Uid, ProcessTable.Read(peer.Pid, "loginuid"), ProcessTable.Read(peer.Pid, "environ"), ReadAccounts());

    /// <param name="loginUid">Set by PAM at login, also through SSH. It survives sudo and su, and the process cannot change it.</param>
    /// <param name="environment">Believed only of root, for whom sudo has set it.</param>
    /// <param name="accounts">The lines of /etc/passwd. A user directory is not asked, because it could hold up the request.</param>
    internal static string Describe(uint uid, string? loginUid, string? environment, IReadOnlyList<string> accounts)
    {
        var variables = uid == Root ? environment?.Split('\0') ?? [] : [];
        string? Variable(string name) =>
            Array.Find(variables, entry => entry.StartsWith($"{name}=", StringComparison.Ordinal))?[(name.Length + 1)..];
        var sudoUid = Number(Variable("SUDO_UID"));
        string Account(uint id) => accounts.Select(line => line.Split(':')).FirstOrDefault(fields => fields is [_, _, var text, ..]
            && Number(text) == id)?[0] ?? (id == sudoUid ? Variable("SUDO_USER") : null) ?? "unknown";
        var person = Number(loginUid) is { } login and not (Root or NoLoginUid) ? login : sudoUid ?? uid;
        return string.Create(CultureInfo.InvariantCulture,
            $"user {Account(person)} (uid {person}){(person == uid ? "" : $" as {Account(uid)}")}");
    }

    private static uint? Number(string? text) => uint.TryParse(text, CultureInfo.InvariantCulture, out var number) ? number : null;

    private static string[] ReadAccounts()
    {
        try
        {
            return File.ReadAllLines("/etc/passwd");
        }
        catch (IOException)
        {
            return [];
        }
    }
}
