# Packs the files that tools/build-rpm has staged. They are already stripped and compressed, and may be for another architecture.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _binary_payload w5.zstdio
# The bundled SQLite is private.
%global __provides_exclude_from ^/usr/libexec/

Name: overlaynet
Version: %{package_version}
Release: %{package_release}
Summary: Overlay networks, names and virtual IPs for containers
License: Apache-2.0 AND MIT AND BSD-3-Clause AND (BSD-3-Clause OR GPL-2.0-only)
# rpmbuild adds the libraries that the programs link to. OpenSSL and libpcap are loaded at run time.
Requires: libssl.so.3()(64bit), (iproute or iproute2), util-linux
Requires(pre,post,preun,postun): coreutils, grep
Recommends: libpcap.so.1()(64bit), nftables, (procps-ng or procps)
Suggests: etcd >= 3.4, iptables, openssh-clients, systemd, wireguard-tools, xdg-utils

%description
%include %{_sourcedir}/description

%install
mkdir -p "%{buildroot}"
cp -a "%{_sourcedir}/root/." "%{buildroot}"

%pre
# The scripts are shared with the Debian package, and take dpkg's arguments. rpm's is the number of versions that will be installed.
if [ "$1" = 1 ]; then set -- install; else set -- upgrade; fi
%include %{_sourcedir}/preinst

%post
set -- configure
%include %{_sourcedir}/postinst

%preun
# The argument is the number of versions that remain: an upgrade removes nothing.
[ "$1" = 0 ] || exit 0
set -- remove
%include %{_sourcedir}/prerm

%postun
[ "$1" = 0 ] || exit 0
set -- remove
%include %{_sourcedir}/postrm

%files
%defattr(-,root,root,-)
%dir /etc/overlaynet
%config(noreplace) /etc/overlaynet/overlaynetd.yaml
/usr/bin/*
/usr/sbin/*
/usr/libexec/overlaynet
/usr/lib/overlaynet
/usr/lib/cni
/usr/lib/netavark
/usr/lib/firewalld/*/*.xml
/usr/lib/systemd/network/*
/usr/lib/systemd/system/*
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
%doc /usr/share/doc/overlaynet
%doc /usr/share/man/*/*
