using System.Net.Sockets;
using System.Security.Authentication;
using System.Text.Json;
using System.Text.RegularExpressions;

namespace OverlayNet.Kernel;

/// <summary>Describes an exception to an operator. The framework's own messages name .NET types, tasks and inner exceptions.</summary>
public static partial class ErrorText
{
    /// <summary>Why the operation failed, as text that can follow a colon. Our own exceptions keep their message.</summary>
    public static string Reason(this Exception error) => error switch
    {
        AggregateException many => string.Join("; ", many.InnerExceptions.Select(Reason).Distinct()),
        // Callers handle their own cancellation first, so what is left to report is an expired deadline.
        OperationCanceledException => "timed out",
        TimeoutException when error.Message.StartsWith("The operation", StringComparison.Ordinal) => "timed out",
        ObjectDisposedException => "the connection or file is already closed",
        HttpIOException { HttpRequestError: HttpRequestError.ResponseEnded } => "the connection closed before the response was complete",
        // This message has the address, which the socket's error lacks.
        HttpRequestException { InnerException: SocketException } => error.Message,
        HttpRequestException { InnerException: { } cause, HttpRequestError: HttpRequestError.SecureConnectionError } =>
            $"TLS handshake failed: {cause.Reason()}",
        HttpRequestException or AuthenticationException or TypeInitializationException when error.InnerException is { } cause =>
            cause.Reason(),
        AuthenticationException when error.Message.Contains("Callback", StringComparison.Ordinal) =>
            "the other side's certificate is not trusted",
        IOException { InnerException: SocketException cause } when error.Message.StartsWith("Unable to", StringComparison.Ordinal) =>
            cause.Message,
        JsonException { LineNumber: { } line } json => $"{JsonReason(json)} (line {line + 1}, column {json.BytePositionInLine + 1})",
        _ => FrameworkNames().Replace(error.Message, ""),
    };

    /// <summary>Whether the exception points to a bug in the program, so that a report needs its stack trace.</summary>
    public static bool IsBug(this Exception error) => error is NullReferenceException or IndexOutOfRangeException or InvalidCastException
        or KeyNotFoundException or ArgumentException or ArithmeticException or (InvalidOperationException and not ObjectDisposedException);

    private static string JsonReason(JsonException error)
    {
        var text = error.Message;
        if (text.Contains("could not be converted to", StringComparison.Ordinal))
            return $"the JSON value at {error.Path} has the wrong type or format";
        if (text.Contains("could not be mapped to", StringComparison.Ordinal))
            return $"unknown JSON field {error.Path}";
        if (MissingFields().Match(text) is { Success: true } missing)
            return $"the JSON object at {error.Path} lacks {missing.Groups[1].Value}";
        if (text.Contains("doesn't allow", StringComparison.Ordinal))
            return $"the JSON value at {error.Path} must not be null";
        if (text.StartsWith("The input does not contain any JSON", StringComparison.Ordinal))
            return "the input is empty";
        if (text.StartsWith("Expected depth to be zero", StringComparison.Ordinal))
            return "the JSON ends inside an object or array";
        return text.Split([" Change the reader", " Path: ", " LineNumber: "], StringSplitOptions.None)[0].TrimEnd('.');
    }

    [GeneratedRegex(@"missing required properties[^:]*: (.*?)\.?$")]
    private static partial Regex MissingFields();

    [GeneratedRegex(@"\b(?:\w+\.)*\w+Exception: | \(Parameter '\w+'\)")]
    private static partial Regex FrameworkNames();
}
