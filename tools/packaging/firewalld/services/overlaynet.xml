<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>OverlayNet</short>
  <description>Traffic between OverlayNet nodes on the default ports: VXLAN, the API, floating VIP leases, etcd, WireGuard and VRRP.</description>
  <port protocol="udp" port="4789"/>
  <port protocol="tcp" port="7373"/>
  <port protocol="tcp" port="7374"/>
  <port protocol="tcp" port="7379"/>
  <port protocol="tcp" port="7380"/>
  <port protocol="udp" port="7374"/>
  <port protocol="udp" port="7375"/>
  <protocol value="vrrp"/>
</service>
