using System.CommandLine;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet completion</c>: a script for the shell; it asks this program itself, so that names of objects complete
/// too.</summary>
internal static class CompletionCommand
{
    private const string Bash =
        """
        # overlaynet completion for bash
        _overlaynet() {
            local line
            COMPREPLY=()
            while IFS= read -r line; do
                COMPREPLY+=("$line")
            done < <("${COMP_WORDS[0]}" "[suggest:${COMP_POINT}]" "${COMP_LINE}" 2>/dev/null)
            COMPREPLY=($(compgen -W "${COMPREPLY[*]}" -- "${COMP_WORDS[COMP_CWORD]}"))
        }
        complete -o default -F _overlaynet overlaynet
        """;

    private const string Zsh =
        """
        #compdef overlaynet
        # overlaynet completion for zsh
        _overlaynet() {
            local -a suggestions
            suggestions=("${(@f)$("${words[1]}" "[suggest:${CURSOR}]" "${BUFFER}" 2>/dev/null)}")
            compadd -a suggestions
        }
        compdef _overlaynet overlaynet
        """;

    private const string Fish =
        """
        # overlaynet completion for fish
        function __overlaynet_complete
            set -l line (commandline -cp)
            overlaynet "[suggest:"(string length -- "$line")"]" "$line" 2>/dev/null
        end
        complete -c overlaynet -a '(__overlaynet_complete)'
        """;

    public static Command Create() => new CliCommand("completion", "Print a shell completion script.", "completion bash")
    {
        Print("bash", Bash, "/etc/bash_completion.d/overlaynet"),
        Print("zsh", Zsh, "\"${fpath[1]}/_overlaynet\""),
        Print("fish", Fish, "~/.config/fish/completions/overlaynet.fish"),
    };

    private static CliCommand Print(string name, string script, string file)
    {
        var command = new CliCommand(name, $"Print the completion script for {name}.", $"completion {name} > {file}");
        command.SetAction(parsed => parsed.InvocationConfiguration.Output.WriteLine(script));
        return command;
    }
}
