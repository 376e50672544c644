using System.Diagnostics;
using OverlayNet.TestHarness;

namespace OverlayNet.UnitTests.Tools;

/// <summary>Runs a copy of <c>tools/lint</c> with the real linters in a temporary tree that is not a git repository.</summary>
public sealed class LintTests : IDisposable
{
    private const string BadShell = "#!/bin/sh\necho $1\n";
    private const string BadPython = "#!/usr/bin/env python3\nimport os\n";
    private const string BadJavaScript = "#!/usr/bin/env node\nconsole.log(missing);\n";
    private const string Unannotated = "#!/usr/bin/python3\ndef double(number):\n    return 2 * number\n";
    private const string Annotated = "#!/usr/bin/python3\ndef double(number: int) -> int:\n    return 2 * number\n";
    private const string ExemptList = "tools/lint.d/exempt.txt";

    private readonly TempDirectory _tree = new();

    public LintTests()
    {
        foreach (var file in (string[])["tools/lint", "tools/lint.d/mypy.ini", "tools/lint.d/eslint.json"])
            Write(file, File.ReadAllText(Path.Combine(Tree.Root, file)));
        Write(ExemptList, "");
    }

    public void Dispose() => _tree.Dispose();

    [Theory]
    [InlineData("bench/new.sh", BadShell, "SC2086")]
    [InlineData("tests/model/run", BadShell, "SC2086")]
    [InlineData("bench/new.py", BadPython, "F401")]
    [InlineData("tests/model/run", BadPython, "F401")]
    [InlineData("daemon/page/new.js", BadJavaScript, "no-undef")]
    [InlineData("tests/model/run", BadJavaScript, "no-undef")]
    public async Task A_new_script_with_a_mistake_fails(string file, string text, string rule)
    {
        Write(file, text);

        var (code, output) = await Lint();

        Assert.Equal(1, code);
        Assert.Contains(output.Split('\n'),
            line => line.Contains($"{file}:2:", StringComparison.Ordinal) && line.Contains(rule, StringComparison.Ordinal));
    }

    [Fact]
    public async Task Correct_scripts_pass_even_with_equal_names_and_current_syntax()
    {
        Write("tools/lib/new.sh", "#!/bin/sh\necho \"$1\"\n");
        Write("bench/one/run", Annotated);
        Write("bench/two/run", Annotated);
        Write("daemon/page/new.js", "export class View {\n  title = document.body?.title ?? '';\n}\n");

        Assert.Equal((0, ""), await Lint());
    }

    [Theory]
    [InlineData("tools/new.py")]
    [InlineData("bench/new/run")]
    public async Task Python_outside_tests_needs_annotations(string file)
    {
        Write(file, Unannotated);

        var (code, output) = await Lint();

        Assert.Equal(1, code);
        Assert.Contains($"{file}:2: error: Function is missing a type annotation", output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Python_in_tests_needs_no_annotations()
    {
        Write("tests/model/new.py", Unannotated);

        Assert.Equal((0, ""), await Lint());
    }

    [Theory]
    [InlineData("tests/new.sh", "#!/bin/sh\n", "# ")]
    [InlineData("tests/new.py", "# A comment.\n", "# ")]
    [InlineData("tests/new.js", "// A comment.\n", "// ")]
    public async Task A_line_may_have_140_columns_and_no_more(string file, string first, string comment)
    {
        string Line(int columns) => $"{comment}two words".PadRight(columns, 's') + "\n";
        Write(file, first + Line(140) + Line(141));

        var (code, output) = await Lint();

        Assert.Equal(1, code);
        Assert.DoesNotContain($"{file}:2:", output, StringComparison.Ordinal);
        Assert.Contains($"{file}:3:", output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Scripts_are_found_by_extension_or_shebang_but_not_in_build_output()
    {
        foreach (var file in (string[])["a.sh", "b.py", "c.mjs", "out/a.sh", "dns/bin/b.py", "dns/obj/c.js", "notes.txt"])
            Write(file, "");
        Write("d with spaces", "#!/usr/bin/env -S bash -e\n");
        Write("e.cgi", "#! /usr/bin/python3.11 -u\n");
        Write("f", "#!/usr/bin/fish\n");

        Assert.Equal((0, "shell a.sh\npython b.py\njavascript c.mjs\nshell d with spaces\npython e.cgi\nshell tools/lint\n"),
            await Lint("--list"));
    }

    [Fact]
    public async Task An_exempt_script_is_not_checked_even_when_a_new_one_uses_it()
    {
        Write("tools/old.sh", BadShell);
        Write("tools/old.py", Unannotated + "import os\n");
        Write("tools/old.js", BadJavaScript);
        Write("tools/new.sh", "#!/bin/sh\n. tools/old.sh\n");
        Write("tools/new.py", "import old\n\nprint(old.__name__)\n");
        Write(ExemptList, "# A comment.\ntools/old.sh\ntools/old.py\ntools/old.js\n");

        Assert.Equal((0, ""), await Lint());
    }

    [Fact]
    public async Task An_exemption_for_a_missing_file_fails()
    {
        Write(ExemptList, "tools/gone.sh\n");

        Assert.Equal((1, $"{ExemptList}: tools/gone.sh does not exist; remove its line\n"), await Lint());
    }

    private void Write(string file, string text)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(_tree.File(file))!);
        File.WriteAllText(_tree.File(file), text);
    }

    private async Task<(int Code, string Output)> Lint(params string[] arguments)
    {
        using var lint = Process.Start(new ProcessStartInfo("bash", [_tree.File("tools/lint"), .. arguments])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        })!;
        var errors = lint.StandardError.ReadToEndAsync();
        var output = await lint.StandardOutput.ReadToEndAsync();
        await lint.WaitForExitAsync();
        return (lint.ExitCode, output + await errors);
    }
}
