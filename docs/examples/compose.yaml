# Runs overlaynetd in a container. From the root of the source:
#   ./tools/build-deb
#   docker compose -f docs/examples/compose.yaml up -d
#   docker compose -f docs/examples/compose.yaml exec overlaynetd overlaynet init
# This setup attaches network namespaces under /run/netns. It does not provide the Docker network driver, and the image contains
# neither etcd nor wireguard-go. For those, install the package on the host (docs/install.md).
services:
  overlaynetd:
    image: overlaynet
    build:
      context: ../..
    network_mode: host
    pid: host
    cgroup: host
    restart: unless-stopped
    cap_drop: [ALL]
    cap_add: [NET_ADMIN, NET_RAW, NET_BIND_SERVICE, SYS_ADMIN, SYS_CHROOT, SYS_PTRACE, SYS_RESOURCE, SYS_NICE, IPC_LOCK, DAC_OVERRIDE, DAC_READ_SEARCH, KILL, SETUID, SETGID]
    security_opt: [apparmor=unconfined, seccomp=unconfined, "systempaths=unconfined"]
    volumes:
      - /run/overlaynet:/run/overlaynet
      - /run/netns:/run/netns:rshared
      - /var/lib/overlaynet:/var/lib/overlaynet
      - /etc/overlaynet:/etc/overlaynet:ro
      - /sys/fs/bpf:/sys/fs/bpf
