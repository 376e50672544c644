all:
  vars:
    # The package, on the host that runs Ansible.
    overlaynet_package: overlaynet.deb
    # Further lines of every node's overlaynetd.yaml.
    overlaynet_settings:
      metrics.listen: 127.0.0.1:7376
  children:
    # The first manager creates the cluster, so add new managers below it.
    managers:
      hosts:
        node1: {ansible_host: 192.0.2.1}
    workers:
      hosts:
        node2: {ansible_host: 192.0.2.2}
