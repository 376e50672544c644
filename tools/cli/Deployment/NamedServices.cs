using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Deployment;

/// <summary>Finds what a deployment command's SERVICE stands for.</summary>
internal static class NamedServices
{
    /// <summary>
    /// One service, or all of that name if one cluster file created them: a Compose service on several networks is imported as a
    /// service on each.
    /// </summary>
    /// <exception cref="CommandFailure">There is no such service, or the name belongs to unrelated services.</exception>
    public static async Task<List<Service>> FindAsync(ApiClient api, string reference, string? network, CancellationToken cancellation)
    {
        try
        {
            return [await api.CallAsync(ServicesApi.Show.For(reference).With(("network", network)), cancellation)];
        }
        catch (CommandFailure e) when (e.Code == ErrorCodes.Ambiguous && network is null)
        {
            var named = (await api.CallAsync(ServicesApi.List, cancellation))
                .FindAll(service => service.Name == reference);
            if (named.Select(service => service.Labels.GetValueOrDefault(ApplyRequest.SetLabel)).Distinct().ToList() is not [not null])
                throw;
            return named;
        }
    }
}
