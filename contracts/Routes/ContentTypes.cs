namespace OverlayNet.Contracts.Routes;

public static class ContentTypes
{
    public const string Json = "application/json", JsonLines = "application/x-ndjson", Pcapng = "application/x-pcapng",
        Pem = "application/x-pem-file", Prometheus = "text/plain; version=0.0.4; charset=utf-8";
}
