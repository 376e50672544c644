using System.Net;
using System.Net.Sockets;
using System.Runtime.CompilerServices;
using OverlayNet.Dns.Table;

namespace OverlayNet.Dns.Answer;

/// <summary>Which name is meant, and in which network. False from the methods here means: not ours.</summary>
internal sealed unsafe partial class QueryProcessor
{
    private bool Resolve(ref ParsedQuery query, ListenerView view, Scope scope)
    {
        var name = (byte*)Unsafe.AsPointer(ref query.Lower[0]);
        var zone = _zone = view.Zone;
        if (view.Dynamic is { IsOnlyZone: true } only)
        {
            if (only.Contains(query.Name))
                return AnswerDynamic(ref query, view, scope);
            _rcode = (int)Rcode.Refused;
            return true;
        }
        if (query.Labels == 0)
            return scope.InternalOnly && StaysInside(Rcode.NoError, zone, RootOwner);

        var domainLabel = query.Labels - zone.DomainLabels;
        if (domainLabel >= 0)
        {
            var domainAt = domainLabel == query.Labels ? query.NameLength - 1 : query.LabelAt[domainLabel];
            if (new ReadOnlySpan<byte>(name + domainAt, query.NameLength - domainAt).SequenceEqual(zone.Domain))
                return ResolveInZone(ref query, name, domainLabel, domainAt, view, scope);
        }

        if (!zone.Synced)
        {
            if (IsLocalhost(query.Name))
                return Localhost(ref query, zone);
            if (query.Labels > 1 || MayLeave(ref query, view))
                return AnswerDynamic(ref query, view, scope);
            return ServFail("this node has not received the cluster state yet, and a single-label name may belong to the cluster");
        }

        return Search(ref query, name, query.Labels, query.NameLength - 1, RootOwner, view, scope)
            ?? NotFound(ref query, name, view, scope);
    }

    /// <summary>Looks for a name without the cluster's domain in the networks of the client.</summary>
    /// <returns>Null: none has it.</returns>
    private bool? Search(ref ParsedQuery query, byte* name, int labels, int length, int soaOwnerAt, ListenerView view, Scope scope)
    {
        // web.network before name.service: networks are named by the administrator.
        var lastAt = query.LabelAt[labels - 1];
        if (labels > 1 && scope.Find(new ReadOnlySpan<byte>(name + lastAt, length - lastAt)) is { } named
            && TryAnswer(ref query, named, name, lastAt, soaOwnerAt, "name.network"))
        {
            _unambiguous = true;
            return true;
        }

        var hash = NameHash.Compute(name, length);
        var hasNoDomain = soaOwnerAt == RootOwner;
        var asksRuntime = hasNoDomain && view.Relay is not null;
        foreach (var network in scope.Views)
        {
            var table = network.Table;
            var entry = table.Find(name, length, hash);
            // A container that is called db.example.com hides that host from its networks, as in Docker, but not from the nodes.
            if (entry == null || (scope.IsNode && labels > 1 && Entry.IsContainer(entry)))
                continue;
            // Compose gives a container its alias on all its networks, and the service may be on only one of them.
            var isService = Entry.IsService(entry);
            if (!isService && scope.HasSeveralNetworks && HasService(scope.Views, name, length, hash))
                continue;
            if (hasNoDomain && !scope.InternalOnly && IsForOutside(ref query, entry))
            {
                _shadow = entry;
                _shadowTable = table;
                return Withhold(query.Type == (ushort)RrType.MX ? WithheldAnswer.MailOfAlias : WithheldAnswer.None);
            }

            // Docker's resolver knows a container's name before its API does.
            if (asksRuntime && Entry.IsProvisional(entry))
                return Withhold(WithheldAnswer.UnknownLabel);
            if (asksRuntime && network == scope.Views[^1])
                return Withhold(WithheldAnswer.Node);
            var mayBeNeighbour = !isService && hasNoDomain && view.Neighbours?.MayHave(hash) == true;
            if (mayBeNeighbour && asksRuntime)
                return Withhold(WithheldAnswer.Container);
            Found(network, entry, "name found in one of the client's networks");
            _unambiguous = !mayBeNeighbour;
            AnswerEntry(ref query, entry, view.Zone, soaOwnerAt);
            GC.KeepAlive(table);
            return true;
        }

        return null;
    }

    /// <summary>
    /// A container's alias such as example.com hides only the addresses of that domain. A name such as 'app' must not hide the keys of
    /// the top-level domain, without which no name below it can be validated.
    /// </summary>
    private static bool IsForOutside(ref ParsedQuery query, byte* entry) => query.Labels == 1
        ? (RrType)query.Type is RrType.DS or RrType.DNSKEY
        : Entry.IsContainer(entry) && (RrType)query.Type is not (RrType.A or RrType.AAAA or RrType.ANY);

    /// <summary>Whether a plain query may be for a cluster name with a search domain appended.</summary>
    private bool HasClusterLabel(ref ParsedQuery query, Scope scope)
    {
        if (_kind != ClientKind.Plain || query.Labels < 2 || scope.IsNode)
            return false;
        var name = (byte*)Unsafe.AsPointer(ref query.Lower[0]);
        var hash = NameHash.Compute(name, name[0] + 1);
        foreach (var network in scope.Views)
        {
            if (network.Table.Find(name, name[0] + 1, hash) != null)
                return true;
        }

        return false;
    }

    private static bool HasService(ReadOnlySpan<NetworkNames> networks, byte* name, int length, uint hash)
    {
        foreach (var network in networks)
        {
            var table = network.Table;
            var found = Entry.IsService(table.Find(name, length, hash));
            GC.KeepAlive(table);
            if (found)
                return true;
        }

        return false;
    }

    private bool NotFound(ref ParsedQuery query, byte* name, ListenerView view, Scope scope)
    {
        var zone = view.Zone;
        if (IsLocalhost(query.Name))
            return Localhost(ref query, zone);
        // The domain itself may be the name of a container that only the client's own resolver knows.
        if ((query.Labels > 1 || query.Type == (ushort)RrType.SOA) && AnswerDynamic(ref query, view, scope))
            return true;
        if (query.Labels == 1)
        {
            if (!scope.InternalOnly && MayLeave(ref query, view))
                return false;
            if (MayBeRelayed)
                return Withhold(WithheldAnswer.UnknownLabel);
            Trace?.Because("single-label name not found in any of the client's networks");
            return Negative(Rcode.NxDomain, zone, RootOwner);
        }

        var relative = new ReadOnlySpan<byte>(name, query.NameLength - 1);
        if (relative.EndsWith("\u0004arpa"u8) && scope.Subnets.Length > 0
            && DnsName.TryParseReverse(relative, out var address, out var prefixLength))
        {
            foreach (var subnet in scope.Subnets)
            {
                if (prefixLength < subnet.PrefixLength || !subnet.Contains(address))
                    continue;
                // A name cut short may have others below it: it is empty, not absent.
                var whole = address.AddressFamily == AddressFamily.InterNetwork ? 32 : 128;
                Trace?.Because($"reverse lookup of an unassigned address in {subnet}");
                return Negative(prefixLength == whole ? Rcode.NxDomain : Rcode.NoError, zone, RootOwner);
            }
        }

        return scope.InternalOnly && !MayBeRelayed && !view.ForwardsForInternal && StaysInside(Rcode.NxDomain, zone, RootOwner);
    }

    private bool AnswerDynamic(ref ParsedQuery query, ListenerView view, Scope scope)
    {
        if (view.Dynamic is not { } zone || !zone.Owns(query.Name))
            return false;
        if (!view.Zone.Synced)
            return ServFail("this node has not received the cluster state yet");
        Trace?.Because($"this node serves the domain {zone.Info.DomainName}");
        if (query is { Labels: 1, Type: (ushort)RrType.SOA })
            return Apex(ref query, zone.Info, 0);
        var (rcode, records) = zone.Answer(query.Name, (RrType)query.Type, scope);
        if (rcode == Rcode.ServFail)
            return ServFail($"the domain {zone.Info.DomainName} has no data for that data centre");
        if (records.Count == 0)
            return Negative(rcode, zone.Info, query.LabelAt[query.Labels - 1]);
        Counters.Owned++;
        (_answers, _additionals) = DynamicZoneView.Write(records, new Span<byte>(_packet, _limit), ref _position);
        _flags1 |= Header.Aa;
        if (_answers < records.Count && records[0] is AddressRecord)
            MarkAddressesTruncated();
        else if (_answers < records.Count && _limit <= DnsLimits.MaxUdp)
            _flags1 |= Header.Tc;
        return true;
    }

    private bool Withhold(WithheldAnswer answer)
    {
        Withheld = answer;
        return false;
    }

    /// <summary>
    /// Names of one label are asked for outside when that is wanted, for all or for this one, and where resolvers look for the
    /// keys and servers of a top-level domain: without these no signed name below it can be validated (RFC 4035 §5).
    /// </summary>
    private static bool MayLeave(ref ParsedQuery query, ListenerView view) =>
        view.ForwardSingleLabel
        || (RrType)query.Type is RrType.DS or RrType.DNSKEY or RrType.NS or RrType.SOA
        || view.ForwardedLabels?.Covers(query.Name) == true;

    /// <summary>The answer to clients on internal networks for what others hear from outside.</summary>
    private bool StaysInside(Rcode rcode, ZoneInfo zone, int soaOwnerAt)
    {
        Trace?.Because("external name, not forwarded because the client's networks are internal");
        return Negative(rcode, zone, soaOwnerAt);
    }

    private static bool IsLocalhost(ReadOnlySpan<byte> name) => name.EndsWith("\u0009localhost\0"u8);

    /// <summary>RFC 6761 §6.3: <c>localhost</c> and all below it are the asker's own loopback.</summary>
    private bool Localhost(ref ParsedQuery query, ZoneInfo zone)
    {
        Trace?.Because("localhost always resolves to the loopback address");
        ReadOnlySpan<byte> address = (RrType)query.Type switch
        {
            RrType.A or RrType.ANY => [127, 0, 0, 1],
            RrType.AAAA => [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1],
            _ => [],
        };
        if (address.IsEmpty)
            return Negative(Rcode.NoError, zone, RootOwner);
        _flags1 |= Header.Aa;
        var p = WritePointer(_packet + _position, 0);
        p = WriteHead(p, address.Length == 4 ? RrType.A : RrType.AAAA, zone.NegativeTtl, address.Length);
        address.CopyTo(new Span<byte>(p, address.Length));
        _position = (int)(p - _packet) + address.Length;
        _answers = 1;
        return true;
    }

    /// <summary>A name at or below the cluster domain: <c>[rest.]network[.dc].domain</c>, the apex, or <c>ns.domain</c>.</summary>
    private bool ResolveInZone(ref ParsedQuery query, byte* name, int domainLabel, int domainAt, ListenerView view, Scope scope)
    {
        var zone = view.Zone;
        if (!zone.Synced)
            return ServFail("this node has not received the cluster state from a manager yet");
        if (domainLabel == 0)
            return Apex(ref query, zone, domainAt);

        if (query.Name[query.LabelAt[domainLabel - 1]..].SequenceEqual(zone.SearchDomain))
            return ResolveInSearchDomain(ref query, name, domainLabel - 1, domainAt, view, scope);
        if (TryFullName(ref query, name, domainLabel, query.NameLength - 1, domainAt, scope))
            return true;
        if (domainLabel == 1 && LabelIs(ref query, name, 0, domainAt, "\u0002ns"u8))
            return NameServer(ref query, view, domainAt);
        if (view.Delegations is { } delegations && delegations.Covers(query.Name))
            return scope.InternalOnly && StaysInside(Rcode.NxDomain, zone, domainAt);
        Trace?.Because("name in the cluster domain, but not found in any of the client's networks");
        return NotInZone(view, scope, domainAt);
    }

    private bool NotInZone(ListenerView view, Scope scope, int domainAt) => view.Relay is not null && HasProvisionalName(scope)
        ? Withhold(WithheldAnswer.OwnName)
        : Negative(Rcode.NxDomain, view.Zone, domainAt);

    /// <summary>Docker tells a container's name only after its process has started.</summary>
    private bool HasProvisionalName(Scope scope)
    {
        var name = stackalloc byte[DnsLimits.NameLength];
        var length = 0;
        DnsName.AppendReverse(_client.ToIPAddress(), new Span<byte>(name, DnsLimits.NameLength), ref length);
        foreach (var network in scope.Views)
        {
            var table = network.Table;
            var entry = table.Find(name, length, NameHash.Compute(name, length));
            var isProvisional = entry != null && Entry.IsProvisional(entry);
            GC.KeepAlive(table);
            if (isProvisional)
                return true;
        }

        return false;
    }

    /// <summary>
    /// Any cluster name followed by <see cref="ZoneInfo.SearchDomain"/>. With a high <c>ndots</c>, that includes fully qualified names.
    /// </summary>
    private bool ResolveInSearchDomain(ref ParsedQuery query, byte* name, int labels, int domainAt, ListenerView view, Scope scope)
    {
        var zone = view.Zone;
        Trace?.Because("name not found in any of the client's networks");
        if (labels == 0)
            return Negative(Rcode.NoError, zone, domainAt);
        var (length, domainLabel) = (query.LabelAt[labels], labels - zone.DomainLabels);
        var found = domainLabel > 0 && LabelIs(ref query, name, domainLabel, length, zone.Domain.AsSpan(..^1))
            ? TryFullName(ref query, name, domainLabel, length, domainAt, scope)
            : Search(ref query, name, labels, length, domainAt, view, scope) is not null;
        return found || NotInZone(view, scope, domainAt);
    }

    /// <summary>The first <paramref name="length"/> octets, in which the cluster domain starts at <paramref name="domainLabel"/>.</summary>
    private bool TryFullName(ref ParsedQuery query, byte* name, int domainLabel, int length, int soaOwnerAt, Scope scope)
    {
        var (last, end) = (domainLabel - 1, query.LabelAt[domainLabel]);
        var hasDataCenter = LabelIs(ref query, name, last, end, _zone!.Dc);
        if (hasDataCenter && last == 0)
        {
            Trace?.Because("query for the data centre's domain itself (no host name), which has no records");
            return Negative(Rcode.NoError, _zone, soaOwnerAt);
        }

        _unambiguous = hasDataCenter
            ? TryQualified(ref query, name, last - 1, query.LabelAt[last], soaOwnerAt, scope)
            : TryQualified(ref query, name, last, end, soaOwnerAt, scope);
        // In a network that is named like the data centre, a name is hidden as soon as the lookup above finds one.
        if (_unambiguous || (hasDataCenter && TryQualified(ref query, name, last, end, soaOwnerAt, scope)))
            return true;

        // service.network.dc.domain of another data centre: the network that imports it has the whole name.
        foreach (var network in domainLabel >= 3 ? scope.Views : [])
        {
            if (TryAnswer(ref query, network, name, length, soaOwnerAt, "name imported from a peer cluster"))
                return true;
        }

        return false;
    }

    /// <summary>The name before <paramref name="end"/>, whose last label <paramref name="networkLabel"/> names a network.</summary>
    private bool TryQualified(ref ParsedQuery query, byte* name, int networkLabel, int end, int domainAt, Scope scope)
    {
        var networkAt = query.LabelAt[networkLabel];
        var network = scope.Find(new ReadOnlySpan<byte>(name + networkAt, end - networkAt));
        if (network is null)
            return false;
        if (networkLabel == 0)
        {
            Trace?.In(network, "query for the network's domain itself (no host name), which has no records");
            return Negative(Rcode.NoError, _zone!, domainAt);
        }

        return TryAnswer(ref query, network, name, networkAt, domainAt, "fully qualified name");
    }

    private bool TryAnswer(ref ParsedQuery query, NetworkNames network, byte* name, int length, int soaOwnerAt, string rule)
    {
        var table = network.Table;
        var entry = table.Find(name, length, NameHash.Compute(name, length));
        if (entry == null)
            return false;
        Found(network, entry, rule);
        AnswerEntry(ref query, entry, _zone!, soaOwnerAt);
        GC.KeepAlive(table);
        return true;
    }

    private static bool LabelIs(ref ParsedQuery query, byte* name, int label, int end, ReadOnlySpan<byte> wire)
    {
        var at = query.LabelAt[label];
        return new ReadOnlySpan<byte>(name + at, end - at).SequenceEqual(wire);
    }

    private void Found(NetworkNames network, byte* entry, string rule)
    {
        Counters.Owned++;
        _owner = network;
        Trace?.Found(network, entry, rule);
    }

    private bool ServFail(string why)
    {
        Trace?.Because(why);
        _rcode = (int)Rcode.ServFail;
        return true;
    }
}
