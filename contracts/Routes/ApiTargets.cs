namespace OverlayNet.Contracts.Routes;

/// <summary>Fills in the <see cref="ApiOperation.Target"/> of a client's request. Values are escaped.</summary>
public static class ApiTargets
{
    /// <summary>Gives the next parameter of the path its value.</summary>
    public static T For<T>(this T operation, string value) where T : ApiOperation
    {
        var target = operation.Target;
        var (start, end) = (target.IndexOf('{'), target.IndexOf('}') + 1);
        return (T)(operation with { Target = target[..start] + Uri.EscapeDataString(value) + target[end..] });
    }

    /// <summary>Adds the query parameters that have a value.</summary>
    /// <exception cref="ArgumentException">The route does not declare one of them.</exception>
    public static T With<T>(this T operation, params IEnumerable<(string Name, string? Value)> parameters) where T : ApiOperation
    {
        var target = operation.Target;
        foreach (var (name, value) in parameters.Where(parameter => !string.IsNullOrEmpty(parameter.Value)))
        {
            if (!operation.Query.Any(declared => declared.Name == name))
                throw new ArgumentException($"{operation.Method} {operation.Path} has no parameter '{name}'", nameof(parameters));
            target += $"{(target.Contains('?') ? '&' : '?')}{name}={Uri.EscapeDataString(value!)}";
        }
        return (T)(operation with { Target = target });
    }
}
