# Settings of overlaynetd. Every key is here, commented out where its default is fine. Each can also be given as a flag
# (node.name: --node-name) and as an environment variable (OVERLAYNET_NODE_NAME); flags beat the environment, and the
# environment beats this file. After a change: systemctl restart overlaynetd (costs no packet and no DNS answer).

# Directory of everything that survives a restart.
#state: /var/lib/overlaynet

# The API's unix socket: whoever may open it may do everything.
#socket: /run/overlaynet/overlaynet.sock

# This node's name, one DNS label. Default: the first label of the host's name.
#node.name: node1

# The underlay address other nodes reach this one at. Default: the one the default route leaves from.
#node.address: 192.0.2.1

# Name of the data centre, one DNS label; part of full names.
#node.dc: dc1

# DNS domain of the cluster; taken once, at 'overlaynet init'.
#cluster.domain: overlay.internal

# TCP port of the API for other nodes (mutual TLS).
#listen.port: 7373

# UDP port of the VXLAN underlay, the same on every node.
#vxlan.port: 4789

# IP forwarding that was on when an earlier release ran here: warn (keep it, and doctor warns), keep, or restrict (forward only
# OverlayNet's traffic).
#firewall.inheritedForwarding: warn

# WireGuard carries encrypted networks on this UDP port and the next one.
#tunnel.port: 7374

# Where others reach these ports, if NAT forwards them. Default: node.address.
#tunnel.address: 203.0.113.1

# Use wireguard-go where the kernel has no WireGuard. It takes about sixty times the CPU of a clear network.
#tunnel.userspace: false

# Age at which this node replaces its key, such as 30d.
#tunnel.rotate: off

# Servers for names that are not the cluster's, in order, as ADDRESS or ADDRESS:PORT. Default: those of dns.resolvConf.
#dns.upstreams: [192.0.2.53]

# The resolv.conf(5) that is followed while dns.upstreams is not set.
#dns.resolvConf: /etc/resolv.conf

# Where the resolver listens on the host and in every network besides the networks' gateways; an empty list: nowhere.
#dns.addresses: [169.254.53.53, "fd6f:7665:726c:53::53"]

# Upstreams for single domains.
#dns.domains: [corp.example=10.0.0.53]

# Log every n-th query; 0: none.
#dns.logEvery: 0
#dns.dnstap: off
#dns.dnstapEvery: 1

# Whether the kernel answers names of the cluster where it can, without the daemon; never while queries are logged.
#dns.inKernel: true

# Seconds between signs of life to the managers.
#agent.heartbeat: 1

# Seconds between comparisons of the kernel with what should be, when nothing has happened.
#agent.resync: 3

# Managers: seconds of silence after which a node is shown as unmanaged.
#manager.unmanagedAfter: 30

# Managers, once there are several: TCP ports of etcd for the managers and for its peers, the same on all of them.
#manager.etcdClientPort: 7379
#manager.etcdPeerPort: 7380

# Managers: seconds after which a silent one loses its place in the store, as far as a majority is left without it.
#manager.deadAfter: 3600

# Managers: an etcd that somebody else runs, for the registry; the same on every manager. PEM files for mutual TLS with it.
#store: etcd://192.0.2.10:2379,192.0.2.11:2379,192.0.2.12:2379
#etcd.ca: /etc/overlaynet/etcd-ca.pem
#etcd.cert: /etc/overlaynet/etcd.pem
#etcd.key: /etc/overlaynet/etcd-key.pem

# How long the certificates of nodes are valid that this manager signs: 90d, 12h, 30m or 60s. Nodes renew them when a third is left.
#manager.certificateLife: 730d

# Bytes that a manager's etcd may grow to, history included, before it is compacted; the same on every manager.
#manager.storeQuota: 4294967296

# Managers: seconds between backups of the registry into backups/ of the state directory (0: none), and how many are kept.
#backup.interval: 21600
#backup.keep: 14

# Balancer of services that do not choose one: auto, ipvs, nft or ebpf.
#vip.balancer: auto

# Watchdog device behind the fences of floating VIPs: a node that holds one and neither renews nor gives up is reset.
#vip.watchdog: off

# Socket that serves Docker's network and IPAM driver; its file's name is the driver's. off: not served.
#docker.plugin: /run/docker/plugins/overlaynet.sock

# Docker's API socket, followed for containers' names, labels and networks.
#docker.socket: /run/docker.sock

# Where /metrics and /v1/sd/prometheus can also be read over TCP, without a password, as ADDRESS:PORT; off: only on the socket.
#metrics.listen: 127.0.0.1:7376

# Where Consul's API is served for its clients (docs/consul.md), without a password, as ADDRESS:PORT; off: nowhere.
#consul.listen: 127.0.0.1:8500

# Whether checks that are registered there may be scripts, which this node then runs as root for whoever reaches that port.
#consul.scriptChecks: false

# Traces of changes go to this OpenTelemetry collector, by OTLP over HTTP (docs/tracing.md); off: nothing is traced.
#otlp.endpoint: http://192.0.2.9:4318

# trace, debug, information, warning or error.
#log.level: information

# One JSON object a line instead of text.
#log.json: false
