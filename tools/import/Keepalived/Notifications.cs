using OverlayNet.Contracts;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>Converts the <c>notify</c> lines of an instance or sync group.</summary>
internal static class Notifications
{
    // In the order in which keepalived starts them.
    private static readonly (string Keyword, VipNotifyState? State)[] Kinds =
    [
        ("notify_master", VipNotifyState.Master), ("notify_backup", VipNotifyState.Backup), ("notify_fault", VipNotifyState.Fault),
        ("notify_stop", VipNotifyState.Stop), ("notify", null),
    ];

    public static IEnumerable<VipNotifyScript> Of(Statement owner, HostFile host, Imported into)
    {
        foreach (var (keyword, state) in Kinds)
        {
            if (owner.First(keyword) is not { } line
                || ScriptCommand.Read(line, [.. line.QuotedWords?.Skip(2) ?? []], host, into) is not { } command)
                continue;
            yield return new VipNotifyScript
            {
                Command = command.Text,
                State = state,
                Group = owner.Keyword == "vrrp_sync_group",
                Name = state is null ? owner.Value : null,
                User = command.User,
                Secure = command.Secure,
            };
        }
    }
}
