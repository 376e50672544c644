using System.Runtime.InteropServices;
using OverlayNet.Kernel;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Filters;

/// <summary>libpcap's calls (pcap/pcap.h, 1.9 or newer) that compile and run filters.</summary>
internal static unsafe partial class LibPcap
{
    private const string Library = "libpcap";

    // DLT_RAW of pcap/dlt.h on Linux. Files have another number for it, and the same for the other link types that are read here.
    private const int DltRaw = 12;

    // Debian and its derivatives keep a historical soname. All others use upstream's.
    private static readonly string[] Sonames = ["libpcap.so.0.8", "libpcap.so.1"];

    static LibPcap() => NativeLibrary.SetDllImportResolver(typeof(LibPcap).Assembly, (name, _, _) => name == Library ? Load() : 0);

    /// <summary>libpcap's number for a link type of files.</summary>
    internal static int ToDataLink(LinkType link) => link == LinkType.Raw ? DltRaw : (int)link;

    /// <summary>struct pcap_pkthdr.</summary>
    internal struct PacketHeader
    {
        public nint Seconds;
        public nint Fraction;
        public uint Captured;
        public uint Length;
    }

    /// <summary>struct bpf_program.</summary>
    internal struct Program
    {
        public uint Length;
        public SocketFilterInstruction* Instructions;
    }

    [LibraryImport(Library, EntryPoint = "pcap_open_dead")]
    internal static partial nint OpenDead(int linkType, int snapLength);

    [LibraryImport(Library, EntryPoint = "pcap_compile", StringMarshalling = StringMarshalling.Utf8)]
    internal static partial int Compile(nint handle, Program* program, string filter, int optimize, uint netmask);

    [LibraryImport(Library, EntryPoint = "pcap_freecode")]
    internal static partial void FreeCode(Program* program);

    [LibraryImport(Library, EntryPoint = "pcap_offline_filter")]
    internal static partial int OfflineFilter(Program* program, PacketHeader* header, byte* data);

    [LibraryImport(Library, EntryPoint = "pcap_geterr")]
    private static partial byte* GetError(nint handle);

    [LibraryImport(Library, EntryPoint = "pcap_close")]
    internal static partial void Close(nint handle);

    internal static string ErrorOf(nint handle) => Marshal.PtrToStringUTF8((nint)GetError(handle)) ?? "";

    private static nint Load()
    {
        foreach (var soname in Sonames)
        {
            if (NativeLibrary.TryLoad(soname, out var library))
                return library;
        }
        throw new DllNotFoundException($"cannot load '{Library}' as {string.Join(" or ", Sonames)}");
    }
}
