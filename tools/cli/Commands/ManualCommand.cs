using System.CommandLine;
using System.CommandLine.Help;
using OverlayNet.Contracts;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet manual</c>: the manual page overlaynet(1), made of the same words as <c>--help</c>. For the package.</summary>
internal static class ManualCommand
{
    public static Command Create()
    {
        var command = new CliCommand("manual",
            "Print the overlaynet(1) manual page in roff format.", "manual | man -l -")
        { Hidden = true };
        command.SetAction(parsed => Write(parsed.InvocationConfiguration.Output, parsed.RootCommandResult.Command));
        return command;
    }

    private static void Write(TextWriter output, Command root)
    {
        output.WriteLine($".TH OVERLAYNET 1 \"\" \"OverlayNet {Protocol.Release}\" \"OverlayNet Manual\"");
        output.WriteLine(".SH NAME\noverlaynet \\- manage overlay networks, DNS, services and floating VIPs for containers");
        output.WriteLine(".SH SYNOPSIS\n.B overlaynet\n.I COMMAND\n.RI [ OPTIONS ]");
        output.WriteLine(".SH DESCRIPTION\nManages an OverlayNet cluster through the local daemon,\n.BR overlaynetd (8).");
        output.WriteLine(".SH GLOBAL OPTIONS");
        Options(output, root);
        output.WriteLine(".SH COMMANDS");
        foreach (var command in root.Subcommands)
            Describe(output, command);
        output.WriteLine(
            ".SH EXIT STATUS\n0: success. 1: the operation failed, or a diagnostic command found a fault. 2: invalid input; nothing was " +
                "changed. 3: a dry run of apply found changes to make.");
        output.WriteLine(".SH SEE ALSO\n.BR overlaynetd (8),\n.BR overlaynetd.yaml (5)");
    }

    private static void Describe(TextWriter output, Command command)
    {
        if (command.Hidden)
            return;
        output.WriteLine($".SS {Text(HelpText.Usage(command))}");
        output.WriteLine(Text(command.Description ?? ""));
        foreach (var argument in command.Arguments)
            output.WriteLine($".TP\n.I {Text(argument.Name)}\n{Text(argument.Description ?? "")}");
        Options(output, command);
        if (command is CliCommand { Examples: { Count: > 0 } examples })
        {
            output.WriteLine(".PP\n.EX");
            foreach (var example in examples)
                output.WriteLine(Text(CliCommand.Typed(example)));
            output.WriteLine(".EE");
        }
        foreach (var verb in command.Subcommands)
            Describe(output, verb);
    }

    private static void Options(TextWriter output, Command command)
    {
        foreach (var option in command.Options.Where(option => !option.Hidden && option is not (HelpOption or VersionOption)))
            output.WriteLine($".TP\n.B {Text(HelpText.Syntax(option))}\n{Text(HelpText.Meaning(option))}");
    }

    /// <summary>For roff: a hyphen that can be copied, and no line that looks like a request.</summary>
    private static string Text(string text)
    {
        var escaped = text.Replace("\\", "\\e", StringComparison.Ordinal).Replace("-", "\\-", StringComparison.Ordinal);
        return escaped is ['.' or '\'', ..] ? "\\&" + escaped : escaped;
    }
}
