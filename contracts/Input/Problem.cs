using System.Globalization;

namespace OverlayNet.Contracts.Input;

/// <summary>A position in a file. Lines and columns count from 1; line 0 means the whole file.</summary>
public sealed record Place(string File, int Line = 0, int Column = 0)
{
    /// <summary>As compilers write it, so that editors jump there.</summary>
    public override string ToString() => Line == 0 ? File : string.Create(CultureInfo.InvariantCulture, $"{File}:{Line}:{Column}");
}

/// <summary>What is wrong in a file, where, and what to write instead.</summary>
public sealed record Problem(Place Place, string Message, string Remedy)
{
    private const int MaxLength = 2000;

    public string Message { get; } = Shorten(Message);

    /// <summary>A message quotes the input, which may be megabytes in one word.</summary>
    public static string Shorten(string message) =>
        message.Length <= MaxLength ? message : $"{message[..(MaxLength / 4)]} [...] {message[^(MaxLength / 4)..]}";

    public override string ToString() => $"{Place}: {Message}; {Remedy}";
}

/// <summary>Reading cannot go on: a file is unreadable, includes itself or exceeds a limit. Programs exit with code 2.</summary>
public sealed class InputException(Place place, string message, string remedy) : Exception($"{place}: {Problem.Shorten(message)}")
{
    public Problem Problem { get; } = new(place, message, remedy);

    public bool IsLimit { get; init; }
}
