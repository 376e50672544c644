namespace OverlayNet.UnitTests.Input;

/// <summary>A valid file of each text format, with as much of its syntax as fits.</summary>
internal static class SampleFiles
{
    public const string VirtualServer = "virtual_server 192.0.2.100 80 {\n  real_server 192.0.2.31 80 {\n  }\n}\n";

    /// <summary>The files that the samples refer to.</summary>
    public static readonly Dictionary<string, string> Neighbours = new()
    {
        ["part.yaml"] = "services:\n  part:\n    ports: ['${PORT:-81}:81']\n    deploy: {labels: {a: '${A:-}', b: '${B:-}'}}\n",
        ["part.env"] = "DB_HOST=db\n",
        ["part.inc"] = VirtualServer,
    };

    public static readonly Dictionary<string, string> ByFormat = new()
    {
        ["configuration"] = """
            node:
              name: &a node1
              dc: *a
              address: 192.0.2.1
            dns:
              upstreams: [192.0.2.53, '[2001:db8::1]:5353']
              domains:
                - corp.example=192.0.2.54
            agent.heartbeat: 500ms
            manager: {storeQuota: 512M}
            listen.port: 7373
            log: {level: info, json: yes}
            managers: [one.example:7373]
            store: etcd://192.0.2.9:2379
            """,
        ["cluster"] = """
            networks:
              app: {subnet: 10.10.0.0/24, subnet6: "fd00:1::/64", mtu: 1400, internal: no}
            name: shop
            x-common: &a
              network: app
              labels: {tier: für alle}
            services:
              web:
                <<: *a
                ports: ["8080:80", 53/udp, "192.0.2.1:9000-9010:9000-9010"]
                health: http:80/ready
                health-interval: 5s
                allow-from: [192.0.2.0/24]
                backends:
                  - {address: 192.0.2.31, port: 5432, weight: 3}
            ---
            vips:
              - name: front
                addresses: [192.0.2.100/24]
                vrid: 51
                interface: >-
                  eth0
                priorities: {node1: 150}
                tracks: [{script: /bin/true, fall: 2}]
            """,
        ["compose"] = """
            services:
              db: &a
                image: postgres
                expose: ["5432"]
                healthcheck: {test: [CMD, pg_isready, -h, db]}
                networks:
                  back: {aliases: [sql], ipv4_address: 10.1.0.5}
              web:
                extends: {file: part.yaml, service: part}
                ports: ["127.0.0.1:${P:-8080}:80", {target: 53, published: "5353", protocol: udp, mode: host}]
                links: ["db:store"]
                networks: [back, default]
                environment: ["HOSTS=db,web", "URL=http://minio{1...4}/data"]
                env_file: part.env
              copy:
                <<: *a
                extends: web
                ports: !reset []
                deploy: {endpoint_mode: dnsrr, replicas: 2, labels: [a=b]}
            include: [part.yaml, {path: [part.yaml], env_file: part.env, project_directory: .}]
            networks:
              back:
                enable_ipv6: true
                driver_opts: {mtu: 1400}
                ipam: {config: [{subnet: 10.1.0.0/24, gateway: 10.1.0.1, ip_range: 10.1.0.0/25}, {subnet: "fd00:1::/64"}]}
            """,
        ["env"] = """
            PORT=8081 # a comment
            export A="one\n${PORT:+two} \$ für
            alle"
            B='it\'s $A'
            C: ${D:-${PORT?unset}}$$
            """,
        ["swarm"] = """
            [{"Name": "shop_app", "Id": "n1", "Driver": "overlay", "Internal": false, "EnableIPv6": true, "Options": {"encrypted": ""},
              "IPAM": {"Config": [{"Subnet": "10.0.1.0/24", "Gateway": "10.0.1.1"}]}, "Labels": {"com.docker.stack.namespace": "shop"}}]
            {"ID": "s1", "Spec": {"Name": "shop_web", "Labels": {"tier": "für \u0041lle"}, "Mode": {"Replicated": {"Replicas": 2}},
              "TaskTemplate": {"ContainerSpec": {"Env": ["A={{.Task.Slot}}"]}, "Networks": [{"Target": "n1", "Aliases": ["web"]}]},
              "EndpointSpec": {"Mode": "dnsrr",
                "Ports": [{"Protocol": "tcp", "TargetPort": 80, "PublishedPort": 8080, "PublishMode": "host"}]}}}
            """,
        ["consul-hcl"] = """
            service "web" {
              port = 80 // a comment
              tags = ["primary", "f\u00fcr",]
              meta { note = <<-END
                one
                END
              }
              /* another */
              check { http = "https://localhost:80/ready" interval = "5s" header { X-A = ["1"] } disable_redirects = true }
            }
            check = { service_id = "web", name = "port", tcp = "[::1]:81", timeout = "1m30s", tcp_use_tls = false }
            """,
        ["consul-json"] = """
            {"services": [
              {"name": "db", "id": "db1", "address": "2001:db8::1", "port": 5432, "tags": ["a"], "weights": {"passing": 2}},
              {"name": "db", "id": "db2", "port": 5432, "meta": {"v": "1"},
               "checks": [{"grpc": "db:1/x", "interval": "10s", "failures_before_critical": 3}, {"ttl": "30s"}]}]}
            """,
        ["keepalived"] = """
            vrrp_script alive {
              script "/bin/true -x"
              interval 0.5
              weight -20
            }
            track_file flag { file /run/flag }
            vrrp_track_process proxy { process haproxy }
            vrrp_sync_group G { group { VI_1 } }
            $NET=192.0.2
            $AUTH=authentication { \
              auth_type PASS \
              auth_pass secret }
            vrrp_instance VI_1 {
              interface eth0 ! a comment
              virtual_router_id 51
              @host priority 150
              advert_int 1
              $AUTH
              virtual_ipaddress {
                ~SEQ(I, 100, 101) ${NET}.${I}/24 dev eth0
              }
              unicast_peer { 192.0.2.2 }
              track_script { alive weight 2 }
              track_file { flag }
              track_process { proxy }
              notify "/bin/true a" root
              virtual_routes { 10.9.0.0/24 via 192.0.2.254 table 7 }
              virtual_rules { from 10.0.0.1 lookup 2 }
            }
            virtual_server_group all {
              ~LST({A, P}, {100-101, 443}, {8/30, 53}) ${NET}.${A} ${P}
            }
            virtual_server group all {
              protocol TCP
              lb_algo rr
              real_server 192.0.2.31 443 {
                HTTP_GET { url { path /ready } retry 2 }
              }
            }
            include p[a-z]*.{inc,cfg}
            """,
        ["iptables"] = """
            *filter
            :INPUT DROP [0:0]
            :web - [0:0]
            -A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
            [1:2] -A INPUT -p tcp -m multiport --dports 80,400:443 -m comment --comment "a b" -j web
            -A web ! -s 10.0.0.0/8 -j RETURN
            -A web -m iprange --src-range 10.1.0.1-10.1.0.9 -j ACCEPT
            COMMIT
            """,
        ["nftables"] = """
            {"nftables": [
              {"chain": {"family": "inet", "table": "t", "name": "in", "type": "filter", "hook": "input", "prio": 0, "policy": "drop"}},
              {"set": {"family": "inet", "table": "t", "name": "s", "type": "ipv4_addr",
                "elem": [{"prefix": {"addr": "10.0.0.0", "len": 8}}]}},
              {"rule": {"family": "inet", "table": "t", "chain": "in", "handle": 2, "expr": [
                {"match": {"op": "==", "left": {"payload": {"protocol": "ip", "field": "saddr"}}, "right": "@s"}},
                {"match": {"op": "==", "left": {"payload": {"protocol": "tcp", "field": "dport"}}, "right": {"range": [80, 90]}}},
                {"accept": null}]}}]}
            """,
    };
}
