# overlaynetd in a container, from the package:
#   ./tools/build-deb && docker build -t overlaynet .
# The daemon manages its host's network, so it needs the namespaces, capabilities and mounts in docs/examples/compose.yaml.
ARG BASE=debian:bookworm-slim

FROM ${BASE} AS unpacked
COPY out/overlaynet_*.deb /tmp/
# A container needs neither the systemd units nor the maintainer scripts.
RUN set -e; package=$(ls -t /tmp/overlaynet_*_"$(dpkg --print-architecture)".deb | head -n 1); mkdir /tree; dpkg-deb -x "$package" /tree; rm -rf /tree/lib /tree/etc /tree/usr/share/doc

FROM ${BASE}
# etcd is for several managers, and WireGuard for encryption. The others are for legacy firewalls, 'doctor' and packet capture.
ARG PACKAGES="etcd-server wireguard-go wireguard-tools iptables nftables procps libpcap0.8"
# A base that has all of them needs no network.
RUN set -e; missing=; for package in iproute2 libssl3 ca-certificates $PACKAGES; do \
      dpkg-query -W -f '${db:Status-Status}' $package 2>/dev/null | grep -qx installed || missing="$missing $package"; \
    done; \
    [ -z "$missing" ] || { apt-get update -q && apt-get install -y -q --no-install-recommends $missing && rm -rf /var/lib/apt/lists/*; }
COPY --from=unpacked /tree/ /
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=20s CMD ["/usr/bin/overlaynet", "status", "--probe", "healthz"]
ENTRYPOINT ["/usr/sbin/overlaynetd"]
