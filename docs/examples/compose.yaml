# Runs overlaynetd in a container, as a worker or a manager, with the Docker network driver. From the root of the source:
#   ./tools/build-deb
#   docker compose -f docs/examples/compose.yaml up -d
#   docker compose -f docs/examples/compose.yaml exec overlaynetd overlaynet init
# docs/reference/package.md describes the differences from the package.
name: overlaynet
services:
  overlaynetd:
    image: overlaynet
    build:
      context: ../..
    network_mode: host
    pid: host
    cgroup: host
    restart: always
    cap_drop: [ALL]
    cap_add: [NET_ADMIN, NET_RAW, NET_BIND_SERVICE, SYS_ADMIN, SYS_CHROOT, SYS_PTRACE, SYS_RESOURCE, SYS_NICE, IPC_LOCK,
      DAC_OVERRIDE, DAC_READ_SEARCH, CHOWN, FOWNER, KILL, SETUID, SETGID]
    security_opt: [apparmor=unconfined, seccomp=unconfined, "systempaths=unconfined"]
    # For wireguard-go.
    devices: [/dev/net/tun]
    volumes:
      # The daemon's sockets, Docker's API socket and plugin directory, and the network namespaces of the daemon and of Docker.
      # A mount of docker.sock alone would go stale when dockerd restarts.
      - /run:/run:rshared
      - /var/lib/overlaynet:/var/lib/overlaynet
      - /etc/overlaynet:/etc/overlaynet:ro
      - /sys/fs/bpf:/sys/fs/bpf
