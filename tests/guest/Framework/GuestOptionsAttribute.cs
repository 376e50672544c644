namespace OverlayNet.GuestTests.Framework;

/// <summary>The class's tests run in a guest that tools/guest-run has booted with these options, separated by spaces.</summary>
[AttributeUsage(AttributeTargets.Class)]
public sealed class GuestOptionsAttribute(string options) : Attribute
{
    public string Options => options;
}
