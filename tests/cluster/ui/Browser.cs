using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Ui;

/// <summary>Headless Chromium in a network namespace, driven by WebDriver.</summary>
public sealed class Browser : IDisposable
{
    private readonly BackgroundProcess _driver;
    private readonly string _netns;
    private readonly string _url;

    public Browser(string netns)
    {
        Assert.True(Commands.Run("sh", "-c", "command -v chromedriver").Code == 0, "apt-get install chromium chromium-driver");
        (_netns, _driver) = (netns, BackgroundProcess.In(netns, "chromedriver", "--port=0").Says("successfully on port"));
        _url = $"http://127.0.0.1:{Regex.Match(_driver.Output, @"successfully on port (\d+)").Groups[1].Value}/session";
        // These tests run as root, for whom Chromium has no sandbox.
        _url += "/" + Send("", JsonNode.Parse("""
            {"capabilities": {"alwaysMatch": {"goog:chromeOptions": {"args": ["--headless", "--no-sandbox", "--disable-gpu",
              "--disable-quic", "--disable-dev-shm-usage", "--disable-background-networking", "--disable-component-update",
              "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]}}}}
            """)!)!["sessionId"];
        Resize(1200, dark: false);
    }

    /// <summary>Exceptions of the page's scripts, and what its security policy has stopped.</summary>
    public IEnumerable<string> Errors => Send("/se/log", new JsonObject { ["type"] = "browser" })!.AsArray()
        .Where(entry => (string?)entry!["level"] == "SEVERE" && (string?)entry["source"] != "network").Select(entry => $"{entry}");

    public void Open(string url) => Send("/url", new JsonObject { ["url"] = url });

    public string Evaluate(string expression) =>
        $"{Send("/execute/sync", new JsonObject { ["script"] = $"return {expression}", ["args"] = new JsonArray() })}";

    /// <summary>Replaces the server's answers to one of the page's requests.</summary>
    /// <param name="answer">A JavaScript function of the real answer's JSON. If it throws, the request fails.</param>
    public void Mock(string path, string answer) => Evaluate($$"""
        void (real => window.fetch = async (path, options) => path == '{{path}}'
          ? Response.json(({{answer}})(await (await real(path, options)).json())) : real(path, options))(window.fetch)
        """);

    public void Until(string selector, string pattern = "") => Wait.Until($"{selector} shows '{pattern}'",
        () => Evaluate($"[...document.querySelectorAll(`{selector}`)].some(e => /(?:{pattern})/s.test(e.textContent))") == "true",
        TimeSpan.FromSeconds(90), () => Evaluate("document.body.innerText") + string.Concat(Errors));

    public void Click(string selector) => Send($"/element/{Find(selector)}/click", new JsonObject());

    public void Type(string selector, string keys) => Send($"/element/{Find(selector)}/value", new JsonObject { ["text"] = keys });

    public void Resize(int width, bool dark, int height = 700)
    {
        DevTools("Emulation.setDeviceMetricsOverride", $$"""{"width": {{width}}, "height": {{height}}, "deviceScaleFactor": 1, "mobile": false}""");
        DevTools("Emulation.setEmulatedMedia", $$"""{"features": [{"name": "prefers-color-scheme", "value": "{{(dark ? "dark" : "light")}}"}]}""");
    }

    public byte[] Screenshot() => Convert.FromBase64String((string)DevTools("Page.captureScreenshot", "{}")!["data"]!);

    public void Dispose()
    {
        Commands.In(_netns, "curl", "-s", "-m", "20", "-X", "DELETE", _url);
        _driver.Dispose();
    }

    private JsonNode? DevTools(string command, string parameters) =>
        Send("/goog/cdp/execute", new JsonObject { ["cmd"] = command, ["params"] = JsonNode.Parse(parameters) });

    private string Find(string selector)
    {
        Until(selector);
        return $"{Send("/element", new JsonObject { ["using"] = "css selector", ["value"] = selector })!.AsObject().First().Value}";
    }

    private JsonNode? Send(string path, JsonNode body) => JsonNode.Parse(
        Commands.In(_netns, "curl", "-s", "--fail-with-body", "--json", body.ToJsonString(), _url + path).Succeeded().Output)!["value"];
}
