# Settings of overlaynetd. Every key is listed, commented out, with its default value unless the comment names another default.
# Each setting can also be given as a flag (node.name: --node-name) or an environment variable (OVERLAYNET_NODE_NAME).
# Flags override variables, and variables override this file.
# After a change, run 'overlaynet config reload'. It names the settings that need 'systemctl restart overlaynetd'.

# Directory for the daemon's persistent state.
#state: /var/lib/overlaynet

# Path of the API's unix socket. Anyone who can open this socket has full control.
#socket: /run/overlaynet/overlaynet.sock

# This node's name, one DNS label. Default: the first label of the hostname.
#node.name: node1

# IP address at which other nodes reach this node. Default: the source address of the default route.
#node.address: 192.0.2.1

# The address that other nodes use to reach this node, when a 1:1 NAT translates it to node.address. Default: none.
#node.advertiseAddress: 203.0.113.1

# Name of this node's data centre, one DNS label. It is part of fully qualified DNS names.
#node.dc: dc1

# DNS domain of the cluster. Only 'overlaynet init' reads this setting.
#cluster.domain: overlay.internal

# TCP port of the API for other nodes (mutual TLS).
#listen.port: 7373

# UDP port for VXLAN traffic. Use the same value on every node.
#vxlan.port: 4789

# How to treat IP forwarding that was already on while an earlier release ran on this host: warn (leave it on, with a
# warning from 'overlaynet doctor'), keep (leave it on), or restrict (forward only OverlayNet's traffic).
#firewall.inheritedForwarding: warn

# WireGuard carries encrypted networks on this UDP port and the next one.
#tunnel.port: 7374

# IP address at which other nodes reach this node's WireGuard ports, for example through NAT. Default: node.address.
#tunnel.address: 203.0.113.1

# Use wireguard-go if the kernel has no WireGuard. It needs about 60 times the CPU of an unencrypted network.
#tunnel.userspace: false

# Age at which this node replaces its WireGuard key, such as 30d, or off.
#tunnel.rotate: off

# Upstream DNS servers for external names, in order of preference, as ADDRESS or ADDRESS:PORT.
# Default: the servers in dns.resolvConf.
#dns.upstreams: [192.0.2.53]

# The resolv.conf(5) file that lists the upstream DNS servers if dns.upstreams is not set.
#dns.resolvConf: /etc/resolv.conf

# Addresses on which the DNS resolver listens on the host and in every network, in addition to the network gateways.
# The list may be empty.
#dns.addresses: [169.254.53.53, "fd6f:7665:726c:53::53"]

# Upstream DNS servers for specific domains, as DOMAIN=SERVER. Default: none.
#dns.domains: [corp.example=10.0.0.53]

# Log one in every N DNS queries. 0 turns query logging off.
#dns.logEvery: 0

# Write one in every dns.dnstapEvery DNS responses to this file in dnstap format. The file is rotated to FILE.1 at 64 MiB.
#dns.dnstap: off
#dns.dnstapEvery: 1

# Answer repeated DNS queries for cluster names in the kernel (eBPF). dns.logEvery and dns.dnstap turn this off.
#dns.inKernel: true

# Time between this node's heartbeats to the managers.
#agent.heartbeat: 1s

# Time between resyncs, which compare the kernel with the desired state and repair differences.
#agent.resync: 3s

# Managers only: time without a heartbeat after which a node is shown as unmanaged.
#manager.unmanagedAfter: 30s

# Managers only: TCP client and peer ports of the etcd that two or more managers run. Use the same values on every manager.
#manager.etcdClientPort: 7379
#manager.etcdPeerPort: 7380

# Further addresses or DNS names at which to look for the managers when none of the known ones answers. Default: none.
# 'overlaynet join' uses them if it is given no HOST.
#managers: [managers.example.com]

# File with the join token that 'overlaynet join' uses if it is given none. Default: none.
#join.tokenFile: /etc/overlaynet/join-token

# The token itself, instead of join.tokenFile. Make this file readable only by root first. Default: none.
#join.token: ""

# Managers only: time after which an unreachable manager is removed from etcd, provided that three voters remain.
#manager.deadAfter: 1h

# Managers only: an external etcd for the registry (the cluster state), and the PEM files for mutual TLS with it.
# Use the same etcd on every manager. Default: the managers run their own store.
#store: etcd://192.0.2.10:2379,192.0.2.11:2379,192.0.2.12:2379
#etcd.ca: /etc/overlaynet/etcd-ca.pem
#etcd.cert: /etc/overlaynet/etcd.pem
#etcd.key: /etc/overlaynet/etcd-key.pem

# Managers only: validity period of the node certificates that this manager signs, such as 90d, 12h, 30m or 60s.
# A node renews its certificate when a third of this period is left.
#manager.certificateLife: 730d

# Managers only: size limit of the etcd database in bytes, including history. A full database is compacted.
# Use the same value on every manager.
#manager.storeQuota: 4294967296

# Managers only: time between automatic backups of the registry (0 turns them off), and the number of backups to keep.
# Backups are written to backups/ in the state directory.
#backup.interval: 6h
#backup.keep: 14

# Load balancer for services that do not select one: auto, ipvs, nft or ebpf.
#vip.balancer: auto

# Optional watchdog device, such as /dev/watchdog. It resets this host if the host holds a fenced floating VIP and neither
# renews nor releases the lease.
#vip.watchdog: off

# Socket path of the Docker network and IPAM driver, or off. The file name sets the driver's name.
#docker.plugin: /run/docker/plugins/overlaynet.sock

# Path of the Docker API socket, from which container names, labels and networks are read.
#docker.socket: /run/docker.sock

# Path of the podman API socket, from which container labels and health are read.
#podman.socket: /run/podman/podman.sock

# ADDRESS:PORT on which /metrics and /v1/sd/prometheus are served over TCP without authentication.
# Default: off (unix socket only).
#metrics.listen: 127.0.0.1:7376

# ADDRESS:PORT of the Consul-compatible API (docs/guides/consul.md), which also turns on DNS for the domain consul. Default: off.
#consul.listen: 127.0.0.1:8500

# ADDRESS:PORT of a DNS listener for the domain consul only. Default: off.
#consul.dnsListen: 127.0.0.1:8600

# File with the token that every request to consul.listen must have. Default: off.
#consul.tokenFile: /etc/overlaynet/consul-token

# Allow script checks through the Consul API. Anyone who can reach consul.listen can then run commands as root on this host.
#consul.scriptChecks: false

# URL of an OpenTelemetry collector (OTLP over HTTP) that receives traces of cluster changes (docs/operate/tracing.md). Default: off.
#otlp.endpoint: http://192.0.2.9:4318

# Minimum level of log messages: trace, debug, information, warning or error.
#log.level: information

# Write logs as JSON, one object per line.
#log.json: false
