using OverlayNet.Daemon.FloatingVips;

namespace OverlayNet.UnitTests.Daemon;

public sealed class VipJournalTests
{
    [Fact]
    public void The_file_is_written_once_for_a_batch_and_not_for_an_unchanged_entry()
    {
        using var directory = new TempDirectory();
        var (journal, file) = (new VipJournal(directory.Path), directory.File(VipJournal.FileName));
        journal.Write(new JournalEntry { Set = "a", Gate = "a" });
        journal.Write(new JournalEntry { Set = "b", Gate = "b", Macvlans = ["m"] });
        File.Delete(file);

        journal.Write(new JournalEntry { Set = "b", Gate = "b", Macvlans = ["m"] });
        journal.Batch(() =>
        {
            journal.Forget("a");
            Assert.False(File.Exists(file));
        });

        Assert.Equal("b", Assert.Single(new VipJournal(directory.Path).Entries).Set);
    }
}
