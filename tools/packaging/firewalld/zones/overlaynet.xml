<?xml version="1.0" encoding="utf-8"?>
<zone>
  <short>OverlayNet</short>
  <description>The links to OverlayNet networks. Containers reach only those ports of the host that are added to this zone.</description>
  <interface name="oe+"/>
</zone>
