using System.Net;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Security;

/// <summary>What a node remembers of its membership (<c>identity/node.json</c>).</summary>
public sealed record Membership
{
    /// <summary>The newest form of <c>identity/</c> that this release knows.</summary>
    internal const int KnownFormat = 1;

    /// <summary>Raised when an older release would misread the identity; absent: 1.</summary>
    public int Format { get; set; } = KnownFormat;
    public required string NodeId { get; init; }
    public required string NodeName { get; init; }
    public required string ClusterId { get; init; }
    public required string ClusterDomain { get; init; }
    public required string Dc { get; init; }
    public NodeRole Role { get; init; }
    public required IPAddress Address { get; init; }

    /// <inheritdoc cref="Node.LocalAddress"/>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IPAddress? LocalAddress { get; init; }

    /// <inheritdoc cref="Node.HostAddress"/>
    [JsonIgnore]
    public IPAddress HostAddress => LocalAddress ?? Address;
    public int ApiPort { get; set; } = 7373;

    /// <summary>Managers as host:port, as of the join.</summary>
    public IReadOnlyList<string> Managers { get; set; } = [];

    /// <exception cref="RegistryException">409: a command on this member gives another name or address.</exception>
    internal void RefuseOther(string? name, IPAddress? address, IPAddress? advertised = null)
    {
        if ((name ?? NodeName) != NodeName)
            throw Refuse.Conflict("already-member", "name", name, $"this host is already a member of a cluster, as node '{NodeName}'",
                "leave --name out, or run 'overlaynet leave' first");
        if (advertised?.Equals(Address) == false)
            throw Refuse.Conflict("already-member", "advertiseAddress", advertised.ToString(),
                $"this host is already a member of a cluster, and advertises {Address}",
                "leave --advertise-address out, or set node.advertiseAddress and restart the daemon");
        if (address?.Equals(HostAddress) == false)
            throw Refuse.Conflict("already-member", "address", address.ToString(),
                $"this host is already a member of a cluster, at {HostAddress}",
                "leave --address out, or run 'overlaynet leave' first");
    }
}

[JsonSourceGenerationOptions(
    GenerationMode = JsonSourceGenerationMode.Metadata,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    WriteIndented = true,
    Converters = [typeof(IPAddressConverter), typeof(CamelCaseEnumConverter<NodeRole>)])]
[JsonSerializable(typeof(Membership))]
internal sealed partial class MembershipJson : JsonSerializerContext;

/// <summary>A node's certificate, key and membership, kept in the state directory's <c>identity/</c>.</summary>
public sealed class NodeIdentity : IDisposable
{
    private const string Folder = "identity";
    private const string MembershipFile = "node.json", CertificateFile = "node.pem", AuthorityFile = "ca.pem";

    private NodeIdentity(Membership membership, X509Certificate2 certificate, IReadOnlyList<X509Certificate2> authorities)
    {
        Membership = membership;
        Certificate = certificate;
        CertificateContext = SslStreamCertificateContext.Create(certificate, null, offline: true);
        Authorities = authorities;
        CertifiedRole = CertificateSubject.Of(certificate)?.Role;
        TrustHash = TrustBundle.Hash(authorities);
        Issuer = TrustBundle.Issuer(certificate, authorities) is { } issuer ? TrustBundle.Fingerprint(issuer) : "";
    }

    public Membership Membership { get; }

    /// <summary>With its private key.</summary>
    public X509Certificate2 Certificate { get; }

    /// <summary>The role in <see cref="Certificate"/>. A node that joins again gets its token's, before its membership changes.</summary>
    public NodeRole? CertifiedRole { get; }

    /// <summary><see cref="Certificate"/>, ready to be shown: made once, since it looks for a chain among the machine's CAs.</summary>
    public SslStreamCertificateContext CertificateContext { get; }

    /// <summary>The cluster's CA; two while it is being replaced.</summary>
    public IReadOnlyList<X509Certificate2> Authorities { get; }

    /// <inheritdoc cref="TrustBundle.Hash"/>
    public string TrustHash { get; }

    /// <summary>The CA of <see cref="Certificate"/> (<see cref="TrustBundle.Fingerprint"/>); empty: it was of none of them, or not valid
    /// any more, when it was read.</summary>
    public string Issuer { get; }

    /// <summary>Whether this node is a member of a cluster, be its identity readable or not.</summary>
    public static bool Exists(string stateDirectory)
    {
        var folder = Path.Combine(stateDirectory, Folder);
        return Directory.Exists(folder) || File.Exists(folder) || new FileInfo(folder).LinkTarget is not null;
    }

    /// <returns>Null: this node is not a member of a cluster.</returns>
    /// <exception cref="InvalidDataException">What is there cannot be read; the message says what to do.</exception>
    public static NodeIdentity? Load(string stateDirectory)
    {
        if (!Exists(stateDirectory))
            return null;
        var folder = Path.Combine(stateDirectory, Folder);
        try
        {
            var path = Path.Combine(folder, MembershipFile);
            var file = new StateFile<Membership>(path, MembershipJson.Default.Membership, IfDamaged.Throw, IfDiskRefuses.Throw)
            {
                Format = (Membership.KnownFormat, membership => membership.Format),
            };
            var membership = file.Read() ?? throw new InvalidDataException($"{path} is missing");
            return new NodeIdentity(
                membership,
                X509Certificate2.CreateFromPemFile(Path.Combine(folder, CertificateFile)),
                TrustBundle.Parse(File.ReadAllText(Path.Combine(folder, AuthorityFile))));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException or CryptographicException)
        {
            throw new InvalidDataException(
                $"this node's identity in {folder} cannot be used: {e.Reason()}; restore the directory from a backup, " +
                    "or delete the directory, remove the node with 'overlaynet node rm --force' and join again",
                e);
        }
    }

    /// <summary>
    /// Writes an identity where there is none, as a whole: a crash leaves either nothing or all of it. Key and certificate are one
    /// file, so that they cannot fall apart.
    /// </summary>
    /// <exception cref="IOException">There is one already, or the disk refuses.</exception>
    public static NodeIdentity Save(string stateDirectory, Membership membership, string certificatePem, ECDsa key, string authorityPem)
    {
        var folder = Path.Combine(stateDirectory, Folder);
        var temporary = $"{folder}.new";
        if (Directory.Exists(temporary))
            Directory.Delete(temporary, recursive: true);
        FileOps.CreateDirectory(temporary, FileOps.PrivateDirectory);
        var pem = certificatePem.TrimEnd() + "\n" + key.ExportPkcs8PrivateKeyPem() + "\n";
        WholeFile.Replace(Path.Combine(temporary, CertificateFile), Encoding.ASCII.GetBytes(pem));
        WholeFile.Replace(Path.Combine(temporary, AuthorityFile), Encoding.ASCII.GetBytes(authorityPem));
        WholeFile.Replace(Path.Combine(temporary, MembershipFile),
            JsonSerializer.SerializeToUtf8Bytes(membership, MembershipJson.Default.Membership));
        FileOps.Rename(temporary, folder);
        return Load(stateDirectory)!;
    }

    /// <summary>Puts another certificate (and key) and membership in the place of the present ones.</summary>
    public static NodeIdentity Replace(string stateDirectory, Membership membership, string certificatePem, ECDsa key)
    {
        var folder = Path.Combine(stateDirectory, Folder);
        var pem = certificatePem.TrimEnd() + "\n" + key.ExportPkcs8PrivateKeyPem() + "\n";
        WholeFile.Replace(Path.Combine(folder, CertificateFile), Encoding.ASCII.GetBytes(pem));
        WholeFile.Replace(Path.Combine(folder, MembershipFile),
            JsonSerializer.SerializeToUtf8Bytes(membership, MembershipJson.Default.Membership));
        return Load(stateDirectory)!;
    }

    /// <summary>Trusts other CAs from now on.</summary>
    public static NodeIdentity ReplaceAuthorities(string stateDirectory, string authoritiesPem)
    {
        WholeFile.Replace(Path.Combine(stateDirectory, Folder, AuthorityFile), Encoding.ASCII.GetBytes(authoritiesPem));
        return Load(stateDirectory)!;
    }

    /// <summary>Forgets the membership, as 'overlaynet leave' does.</summary>
    public static void Delete(string stateDirectory)
    {
        var folder = Path.Combine(stateDirectory, Folder);
        if (!Directory.Exists(folder))
            return;
        // Renamed first: half an identity is never found.
        var leaving = $"{folder}.old";
        if (Directory.Exists(leaving))
            Directory.Delete(leaving, recursive: true);
        FileOps.Rename(folder, leaving);
        Directory.Delete(leaving, recursive: true);
    }

    public void Dispose()
    {
        Certificate.Dispose();
        foreach (var authority in Authorities)
            authority.Dispose();
    }
}
