using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace OverlayNet.Simulation.Time;

/// <summary>Takes the randomness out of this process, so that a seed gives the same history in every run.</summary>
internal static unsafe partial class Determinism
{
    private const string Crypto = "libcrypto.so.3";
    private static Random _random = new(0);

    /// <summary>Call it first: hash codes decide the order of dictionaries, and those that exist already would be broken.</summary>
    public static void Install()
    {
        StringHashSeed(null) = 1;
        CombinedHashSeed(default) = 1;
        // OpenSSL's RAND_METHOD: seed, bytes, cleanup, add, pseudorand, status. .NET takes ids, tokens and keys from it.
        var method = (nint*)NativeMemory.AllocZeroed(6, (nuint)sizeof(nint));
        method[1] = method[4] = (nint)(delegate* unmanaged<byte*, int, int>)&Fill;
        if (SetRandomMethod(method) != 1)
            throw new InvalidOperationException("OpenSSL does not accept another source of random numbers");
    }

    /// <summary>Seeds OpenSSL, and <see cref="Random.Shared"/> on this thread.</summary>
    public static void Seed(int seed)
    {
        _random = new Random(seed);
        Random.Shared.Next();
        var generator = Random.Shared.GetType().GetField("t_random", BindingFlags.Static | BindingFlags.NonPublic)!.GetValue(null)!;
        foreach (var word in generator.GetType().GetFields(BindingFlags.Instance | BindingFlags.NonPublic))
            word.SetValue(generator, (ulong)_random.NextInt64());
    }

    [UnmanagedCallersOnly]
    private static int Fill(byte* buffer, int length)
    {
        _random.NextBytes(new Span<byte>(buffer, length));
        return 1;
    }

    [UnsafeAccessor(UnsafeAccessorKind.StaticField, Name = "<DefaultSeed>k__BackingField")]
    private static extern ref ulong StringHashSeed([UnsafeAccessorType("System.Marvin, System.Private.CoreLib")] object? type);

    [UnsafeAccessor(UnsafeAccessorKind.StaticField, Name = "s_seed")]
    private static extern ref uint CombinedHashSeed(HashCode type);

    [LibraryImport(Crypto, EntryPoint = "RAND_set_rand_method")]
    private static partial int SetRandomMethod(nint* method);
}
