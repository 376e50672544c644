using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.UnitTests.Daemon.Syntax;

public sealed class PortAndBooleanTests
{
    [Fact]
    public void Port_numbers_are_digits_from_1_to_65535()
    {
        for (var number = -2; number < 70_000; number++)
            Assert.Equal(number is >= 1 and <= 65535 ? number : null, PortSyntax.Number($"{number}"));
        Assert.All(["", " 80", "80 ", "+80", "8e1", "0x50", "80.0", "4294967376"], text => Assert.Null(PortSyntax.Number(text)));
    }

    [Fact]
    public void The_command_line_and_the_daemon_accept_the_same_ports()
    {
        const string Number = "(80|443|65535)";
        string[] pieces = ["80", "443", "65535", "65536", "0", ":", ":", "/", "/udp", "/tcp", "/TCP", "=", "web=", "Web=", "-a=", " "];
        var command = new System.CommandLine.Command("create") { Inputs.Ports("", removable: false) };
        var (random, accepted) = (new Random(4), 0);
        for (var round = 0; round < 5000; round++)
        {
            var text = string.Concat(random.GetItems(pieces, random.Next(1, 6)));
            var port = PortSyntax.Mapping(text, out var problem);

            Assert.Equal(port is null, problem.Length > 0);
            Assert.Equal(port is null, command.Parse([$"--port={text}"]).Errors.Count > 0);
            if (port is null)
            {
                Assert.DoesNotMatch($"^(web=)?({Number}:)?{Number}(/udp|/tcp)?$", text);
                Assert.Equal("invalid-port", Assert.Throws<RegistryException>(() => PortSpecs.Parse(text, default)).Error.Code);
                continue;
            }
            accepted++;
            Assert.Equal(Regex.Replace(text, "(?<=^|[=:])0+(?=[0-9]+($|[:/]))|/tcp$", ""), port.Spec());
            Assert.Equal(port, PortSpecs.Parse(text, port.Mode));
        }
        Assert.True(accepted > 100);
    }

    [Fact]
    public void A_host_and_its_port_are_read_back()
    {
        var random = new Random(5);
        foreach (var host in (string[])["db.example.com", "192.0.2.1", "fd00::1", "fd00::1:80", "::ffff:192.0.2.1", "::"])
        {
            foreach (var port in Enumerable.Range(0, 100).Select(_ => random.Next(1, 65536)).Append(0))
                Assert.Equal((host, port), PortSyntax.SplitHost(ExternalBackend.PlaceOf(host, port), out _));
        }
        Assert.All(["a:", "a:0", "a:65536", "[192.0.2.1]:80", "[a]", "[::1]:", "[[::1]]:80"],
            text => Assert.Null(PortSyntax.SplitHost(text, out _)));
    }

    [Fact]
    public void Booleans_are_read_in_any_case_and_nothing_else_is()
    {
        var random = new Random(6);
        foreach (var (words, value) in new[] { ("true t yes y on 1", true), ("false f no n off 0", false) })
        {
            foreach (var word in words.Split(' ').SelectMany(word => Enumerable.Repeat(word, 20)))
            {
                Assert.Equal(value, Booleans.Parse(string.Concat(word.Select(c => random.Next(2) == 0 ? c : char.ToUpperInvariant(c)))));
                Assert.Null(Booleans.Parse(word + (char)random.Next('p', 'z')));
            }
        }
        Assert.All([null, "", "2", "-1", "maybe"], (string? text) => Assert.Null(Booleans.Parse(text)));
    }
}
