using OverlayNet.Bench.Attach;
using OverlayNet.TestHarness;

// Arguments: the name of an earlier release, the directory of its programs, then the options.
var block = args.Contains("--quick") ? 5 : 50;
using var current = new Subject(Tree.Out);
using var released = new Subject(args[1]);

// The releases take turns, and so do the two kinds of upstream server, so that whatever changes with time affects all alike.
// Each has a whole block, because a removal that one release is still applying would otherwise delay the other.
for (var turn = 0; turn < 8; turn++)
{
    foreach (var subject in new[] { current, released })
    {
        subject.ReplaceUpstream(isDead: turn % 2 == 1);
        for (var run = 0; run < block; run++)
            subject.Measure();
    }
}
Report.Print(current, released, args[0], args.Contains("--json"));
return 0;
