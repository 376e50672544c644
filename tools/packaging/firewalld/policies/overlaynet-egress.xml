<?xml version="1.0" encoding="utf-8"?>
<policy priority="30000" target="ACCEPT">
  <short>OverlayNet egress</short>
  <description>Containers on OverlayNet networks may connect to other hosts. Policies with a lower priority number come first.</description>
  <ingress-zone name="overlaynet"/>
  <egress-zone name="ANY"/>
</policy>
