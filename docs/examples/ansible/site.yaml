# Installs OverlayNet on Debian or Ubuntu hosts, forms a cluster and applies cluster.yaml. A second run changes nothing.
#   ansible-playbook -i inventory.yaml site.yaml
- name: Provision an OverlayNet cluster
  hosts: managers:workers
  become: true
  gather_facts: false
  vars:
    first_manager: "{{ groups.managers | first }}"
    node_role: "{{ 'manager' if 'managers' in group_names else 'worker' }}"
    node_settings:
      node.name: "{{ inventory_hostname_short }}"
      node.address: "{{ overlaynet_address | default(ansible_host) }}"
  tasks:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ overlaynet_package }}"
        dest: /var/cache/overlaynet.deb
        mode: "0644"

    # An upgrade restarts the daemon, so hosts take turns.
    - name: Install the package
      ansible.builtin.command: apt-get install --yes -o Dpkg::Options::=--force-confold /var/cache/overlaynet.deb
      environment: {DEBIAN_FRONTEND: noninteractive, LC_ALL: C}
      throttle: 1
      register: install
      changed_when: "'Setting up' in install.stdout"

    - name: Write the configuration
      ansible.builtin.copy:
        content: "{{ node_settings | combine(overlaynet_settings | default({})) | to_nice_yaml }}"
        dest: /etc/overlaynet/overlaynetd.yaml
        mode: "0644"
        validate: overlaynet config check %s

    - name: Start the daemon
      ansible.builtin.systemd: {name: overlaynetd, state: started, enabled: true}

    # Not a handler: this also catches up after an interrupted run.
    - name: Reload the configuration
      ansible.builtin.command: overlaynet config reload --json
      register: reload
      changed_when: reload.rc == 0 and (reload.stdout | from_json).applied != []

    - name: Restart the daemon if a setting needs it
      ansible.builtin.systemd: {name: overlaynetd, state: restarted}
      throttle: 1
      when: (reload.stdout | from_json).needsRestart != []

    - name: Create the cluster
      ansible.builtin.command: overlaynet init --if-needed --wait --json
      when: inventory_hostname == first_manager
      register: init
      changed_when: init.rc == 0 and (init.stdout | from_json).changed

    - name: Read the join token
      ansible.builtin.command: overlaynet token show --quiet {{ node_role }}
      delegate_to: "{{ first_manager }}"
      when: inventory_hostname != first_manager
      register: token
      changed_when: false
      no_log: true

    - name: Join the cluster
      when: inventory_hostname != first_manager
      block:
        - name: Join with the token
          ansible.builtin.command:
            cmd: >-
              overlaynet join --if-needed --wait --json --token-file -
              {{ hostvars[first_manager].overlaynet_address | default(hostvars[first_manager].ansible_host) }}
            stdin: "{{ token.stdout }}"
          throttle: 1
          register: join
          changed_when: join.rc == 0 and (join.stdout | from_json).changed
          no_log: true
      rescue:
        - name: Show the error, which no_log has hidden
          ansible.builtin.fail:
            msg: "{{ join.stderr }}"

    - name: Apply networks and services
      ansible.builtin.command:
        cmd: overlaynet apply --json -f -
        stdin: "{{ lookup('file', 'cluster.yaml') }}"
      when: inventory_hostname == first_manager
      register: applied
      changed_when: applied.rc == 0 and (applied.stdout | from_json).changes != []
