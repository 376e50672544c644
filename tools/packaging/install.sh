#!/bin/sh
# Installs or upgrades OverlayNet from its signed repository. tools/release fills in the address and the key.
# All of it is in functions, so that a download that was cut short does nothing.
set -eu

base_url='@BASE_URL@'
public_key='@PUBLIC_KEY@'

usage() {
    cat <<USAGE
Usage: install.sh [--init | --join HOST] [OPTIONS]

Installs OverlayNet from $base_url, or upgrades it. Run it as root.

  --init                       Also create a cluster, with this host as its manager.
  --join HOST                  Also join the cluster of this manager, in the role of the token.
  --token-file FILE            The join token. Default: the variable OVERLAYNET_JOIN_TOKEN.
  --name NAME                  As in 'overlaynet init' and 'overlaynet join'.
  --address ADDRESS            The same.
  --advertise-address ADDRESS  The same.
  --witness                    As in 'overlaynet join'.
USAGE
}

say() { printf '%s\n' "$*"; }
has() { command -v "$1" >/dev/null; }
is_at_least() { [ "$(printf '%s\n' "$1" "$2" | sort -V | head -n 1)" = "$2" ]; }

# fail PROBLEM REMEDY [EXIT CODE]
fail() {
    printf 'install.sh: %s\nremedy: %s\n' "$1" "$2" >&2
    exit "${3:-1}"
}

# The same, before the first change.
refuse() { fail "nothing was changed: $1" "$2" "${3:-1}"; }
bad_input() { refuse "$1" "${2:-see --help}" 2; }

# Shows a program's output only if it fails. Standard input may be the rest of this script.
quietly() {
    "$@" </dev/null >"$work/log" 2>&1 || { tail -n 20 "$work/log" >&2; return 1; }
}

parse_arguments() {
    init='' manager='' token_file='' name='' address='' advertised='' witness='' token=${OVERLAYNET_JOIN_TOKEN:-}
    unset OVERLAYNET_JOIN_TOKEN
    while [ $# -gt 0 ]; do
        case $1 in
            -h | --help) usage; exit 0 ;;
            --init) init=1 ;;
            --witness) witness=1 ;;
            --join | --token-file | --name | --address | --advertise-address)
                case ${2:-} in '' | -*) bad_input "$1 needs a value" ;; esac
                case $1 in
                    --join) manager=$2 ;;
                    --token-file) token_file=$2 ;;
                    --name) name=$2 ;;
                    --address) address=$2 ;;
                    *) advertised=$2 ;;
                esac
                shift ;;
            --token | --token=*) bad_input "other users could read --token" "use --token-file or OVERLAYNET_JOIN_TOKEN" ;;
            *) bad_input "unknown argument '$1'" ;;
        esac
        shift
    done
    [ -z "$init" ] || [ -z "$manager" ] || bad_input "--init and --join exclude each other" "use --init only on the first host"
    [ -n "$manager" ] || [ -z "$token_file$witness" ] || bad_input "--token-file and --witness need --join"
    [ -n "$init$manager" ] || [ -z "$name$address$advertised" ] || bad_input "a name or address needs --init or --join"
    [ -z "$token_file" ] || token=$(cat -- "$token_file") || bad_input "--token-file '$token_file' cannot be read" "check the path"
    case ${manager:+token:$token} in
        '' | token:ONTKN-*) ;;
        *) bad_input "--join needs a join token in --token-file or OVERLAYNET_JOIN_TOKEN" \
            "print one on a manager: overlaynet token show --quiet worker" ;;
    esac
}

# Sets tool to apt or dnf.
check_system() {
    platforms="see the platforms in the manual's page Install"
    [ "$(id -u)" = 0 ] || refuse "this is not root" "run it with sudo"
    case $(uname -sm) in
        'Linux x86_64' | 'Linux aarch64') ;;
        *) refuse "there is no package for $(uname -sm)" "use Linux on amd64 or arm64" ;;
    esac
    # shellcheck source=/dev/null
    family=$(. /etc/os-release && echo "${ID:-} ${ID_LIKE:-}") || family=unknown
    case " $family " in
        *' debian '* | *' ubuntu '*) tool=apt program=apt-get ;;
        *' fedora '* | *' rhel '*) tool=dnf program=dnf ;;
        *) refuse "there is no package for the distribution '${family%% *}'" "$platforms" ;;
    esac
    has "$program" || refuse "this system has no $program" "$platforms"
    is_at_least "$(uname -r)" 5.14 || refuse "Linux $(uname -r) is older than 5.14" "boot a newer kernel"
    glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null) || glibc='glibc 0'
    is_at_least "${glibc#* }" 2.34 || refuse "$glibc is older than 2.34" "$platforms"
    [ -d /run/systemd/system ] || refuse "systemd is not running" "$platforms"
    if grep -s '^flags' /proc/cpuinfo | grep -qvw sse4_2; then
        refuse "this processor lacks x86-64-v2" "give this virtual machine the CPU type 'host' or 'x86-64-v2'"
    fi
}

# For each package manager: where the key and the repository go; the repository's text, given the key's path; a check of the
# repository that leaves the system as it is; and an installation.
apt_files() { key_file=/etc/apt/keyrings/overlaynet.asc source_file=/etc/apt/sources.list.d/overlaynet.list; }
apt_source() { say "deb [signed-by=$1] $base_url/apt ./"; }
apt_install() { DEBIAN_FRONTEND=noninteractive quietly apt-get -y --no-remove -o DPkg::Lock::Timeout=300 \
    -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold install "$1"; }

apt_verify() {
    mkdir -p "$work/lists/partial" "$work/archives/partial"
    apt_source "$work/key.asc" >"$work/sources.list"
    set -- -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=/dev/null -o "Dir::State::Lists=$work/lists" \
        -o "Dir::Cache=$work" -o Dir::State::Status=/dev/null -o APT::Update::Error-Mode=any -o APT::Sandbox::User=root \
        -o Acquire::AllowInsecureRepositories=false -o APT::Get::AllowUnauthenticated=false
    quietly apt-get "$@" update && (cd "$work" && quietly apt-get "$@" download overlaynet)
}

dnf_files() { key_file=/etc/pki/rpm-gpg/RPM-GPG-KEY-overlaynet source_file=/etc/yum.repos.d/overlaynet.repo; }
dnf_install() { quietly dnf -y install "$1" && quietly dnf -y upgrade "$1"; }

dnf_source() {
    printf '%s\n' '[overlaynet]' name=OverlayNet "baseurl=$base_url/rpm" gpgcheck=1 repo_gpgcheck=1 "gpgkey=file://$1"
}

dnf_verify() {
    dnf_source "$work/key.asc" >"$work/overlaynet.repo"
    quietly dnf -y --setopt="reposdir=$work" --setopt="cachedir=$work/cache" --setopt="logdir=$work" \
        --setopt=overlaynet.skip_if_unavailable=0 makecache
}

install_package() {
    say "$public_key" >"$work/key.asc"
    say "Checking the signature of $base_url"
    "${tool}_verify" || refuse "the repository cannot be reached, or does not match its signature" \
        "read the messages above; if the signature is wrong, do not use this server"
    "${tool}_files"
    is_new=$([ -e "$source_file" ] || echo 1)
    "${tool}_source" "$key_file" >"$work/source"
    install -D -m 0644 "$work/key.asc" "$key_file"
    install -D -m 0644 "$work/source" "$source_file"
    say "Installing the package"
    # Another repository's error is no reason to stop.
    if [ "$tool" = apt ]; then quietly apt-get update || true; else quietly dnf -y --repo overlaynet --refresh makecache || true; fi
    if ! "${tool}_install" overlaynet; then
        [ -z "$is_new" ] || has overlaynet || rm -f "$key_file" "$source_file"
        fail "the package could not be installed" "correct what $program reports above, and run this again"
    fi
}

has_etcd() { has etcd && is_at_least "$(etcd --version | sed -n 's/^etcd Version: //p')" 3.4; }

# The daemon starts its own etcd, so the package's service is turned off. An etcd that was there before is left alone.
install_etcd() {
    if ! has etcd; then
        if [ "$tool" = apt ]; then
            package=etcd-server offered=$(LC_ALL=C apt-cache policy etcd-server | sed -n 's/^ *Candidate: \([0-9].*\)/\1/p')
        else
            package=etcd offered=$(dnf -q repoquery --latest-limit 1 --queryformat '%{version}' etcd </dev/null 2>/dev/null || true)
        fi
        if is_at_least "${offered:-0}" 3.4; then
            say "Installing etcd"
            "${tool}_install" "$package" && quietly systemctl disable --now etcd || return 1
        fi
    fi
    has_etcd
}

# enter init | join HOST. The messages are also in $work/errors.
enter() {
    code=0
    say "$token" | overlaynet "$@" --if-needed --timeout 1m ${name:+--name "$name"} ${address:+--address "$address"} \
        ${advertised:+--advertise-address "$advertised"} ${witness:+--witness} 2>"$work/errors" || code=$?
    return "$code"
}

form_cluster() {
    get_etcd="install etcd 3.4 or later from https://github.com/etcd-io/etcd/releases as /usr/local/bin/etcd"
    if [ -n "$init" ]; then
        ! enter init || install_etcd || say "This manager needs etcd only when you add a second one. Then $get_etcd."
    # Only the manager knows the token's role.
    elif ! enter join --token-file - "$manager" && grep -q 'etcd is not installed' "$work/errors"; then
        install_etcd || fail "a manager needs etcd, which this distribution does not provide" "$get_etcd, and run this again"
        enter join --token-file - "$manager" || true
    fi
    cat "$work/errors" >&2
    [ "$code" = 0 ] || fail "OverlayNet is installed, but could not be set up as asked" "correct the above, and run this again" "$code"
}

main() {
    PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
    unset OVERLAYNET_HOST OVERLAYNET_SOCKET
    parse_arguments "$@"
    check_system
    umask 022
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    trap 'exit 1' HUP INT TERM
    install_package
    say "OverlayNet $(overlaynet --version) is installed."
    if systemctl is-active --quiet firewalld || { has ufw && LC_ALL=C ufw status | grep -q 'Status: active'; }; then
        say "This host has a firewall. 'overlaynet firewall show' prints the rules that a node needs."
    fi
    [ -z "$init$manager" ] || form_cluster
}

main "$@"
