namespace OverlayNet.TestHarness.Runtimes;

/// <summary>Name servers outside the cluster.</summary>
public static class NameServers
{
    /// <summary>What tests let the nodes' upstream server answer, and a container's own.</summary>
    public const string PublicAnswer = "203.0.113.1", PrivateAnswer = "203.0.113.2";

    /// <summary>The only name with an MX record.</summary>
    public const string MailDomain = "shop.example";

    /// <summary>A server that gives one address for all names under <c>example</c>, knows no others, and logs every query.</summary>
    public static BackgroundProcess NameServer(string netns, string address, string answer) => BackgroundProcess.InHost(
        "ip", "netns", "exec", netns, "sh", "-c",
        $"exec {Programs.Require("dnsmasq", "dnsmasq-base")} --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces " +
            $"--listen-address={address} --address=/example/{answer} --local=/example/ --local=/#/ --log-queries " +
            $"--mx-host={MailDomain},mail.example --host-record=ten.minutes.example,{answer},600 2>&1").Says("started");
}
