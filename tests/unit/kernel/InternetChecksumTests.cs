using OverlayNet.Kernel;

namespace OverlayNet.UnitTests.Kernel;

public sealed class InternetChecksumTests
{
    [Fact]
    public void It_is_the_sum_of_the_16_bit_words_at_every_length()
    {
        var random = new Random(1071);
        for (var length = 0; length < 200; length++)
        {
            var data = random.GetItems<byte>([0, 1, 0x80, 0xfe, 0xff], length);
            var words = data.Select((octet, index) => index % 2 == 0 ? octet * 256 : octet).Sum();
            Assert.Equal(InternetChecksum.Finish((ulong)words), InternetChecksum.Finish(InternetChecksum.Add(0, data)));
        }
    }
}
