namespace OverlayNet.GuestTests.Framework;

/// <summary>The class's tests run in a guest that was booted with this argument.</summary>
[AttributeUsage(AttributeTargets.Class)]
public sealed class KernelArgumentAttribute(string argument) : Attribute
{
    public string Argument => argument;
}
