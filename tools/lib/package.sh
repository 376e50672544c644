# shellcheck shell=bash
# What tools/build-deb, build-rpm and release share. Source it in the tree's root, then call prepare_package with the command line.
# That sets version, arch (amd64 or arm64), machine (x86_64 or aarch64), output, work, and root, which holds the files to install.

. tools/lib/dotnet.sh

die() { echo "${0##*/}: $1" >&2; [ -z "${2:-}" ] || echo "remedy: $2" >&2; exit "${3:-1}"; }
usage() { sed -n '1d; /^#/!q; s/^# \{0,1\}//p' "tools/${0##*/}"; exit 0; }

# require PROGRAM LIST: installs that list of tools/install-packages if the program is missing.
require() {
    ! command -v "$1" >/dev/null || return 0
    command -v apt-get >/dev/null || die "there is no $1 in PATH" "install the package that provides it"
    tools/install-packages "$2" >&2
}

parse_arguments() {
    version='' output=out programs='' arch=''
    while [ $# -gt 0 ]; do
        case $1 in
            --version | --output | --programs | --arch)
                [ -n "${2:-}" ] || die "$1 needs a value" "see --help" 2
                printf -v "${1#--}" %s "$2"
                shift 2 ;;
            -h | --help) usage ;;
            *) die "unknown argument '$1'" "see --help" 2 ;;
        esac
    done
    [ -z "$version" ] || [ -z "$programs" ] || die "compiled programs have their version" "leave --version or --programs out" 2
    [ -n "$version" ] || version=$(sed -n 's:.*<VersionPrefix>\(.*\)</VersionPrefix>.*:\1:p' Directory.Build.props)
    [[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+$ ]] || die "version '$version' is not like 1.2.3" "give --version MAJOR.MINOR.PATCH" 2
    if [ -n "$programs" ] && { [ ! -x "$programs/overlaynetd" ] || [ -e "$programs/overlaynetd.dll" ]; }; then
        die "$programs has no native programs" "run tools/build" 2
    fi
}

choose_architecture() {
    local compiled=''
    [ -z "$programs" ] ||
        compiled=$(LC_ALL=C readelf --file-header "$programs/overlaynetd" | sed -n 's/.*X86-64$/amd64/; s/.*AArch64$/arm64/; /^a..64$/p')
    arch=${arch:-${compiled:-$(uname -m)}}
    case $arch in
        amd64 | x86_64) arch=amd64 machine=x86_64 rid=linux-x64 ;;
        arm64 | aarch64) arch=arm64 machine=aarch64 rid=linux-arm64 ;;
        *) die "architecture '$arch' is not supported" "give --arch amd64 or --arch arm64" 2 ;;
    esac
    [ "${compiled:-$arch}" = "$arch" ] || die "--arch '$arch': the programs in $programs are for $compiled" "leave --arch out" 2
    cross=''
    if [ "$machine" != "$(uname -m)" ]; then
        cross=$machine-linux-gnu
        require "$cross-gcc" cross
        require "qemu-$machine" cross
    fi
}

compile_programs() {
    command -v dotnet >/dev/null ||
        die "there is no dotnet in PATH" "install the .NET 11 SDK (https://dotnet.microsoft.com/download/dotnet/11.0)"
    command -v clang >/dev/null || require gcc build
    programs=$work/programs
    msbuild tools/native.proj -m:4 -v:quiet -p:Rid="$rid" -p:Cross="$cross" -p:Out="$programs/" -p:Version="$version" >"$work/log" 2>&1 || {
        grep -E 'error' "$work/log" | sort -u | head -n 20 >&2 || true
        die "the programs could not be built" "native code needs gcc and libc6-dev, and from NuGet the ILCompiler packages for $rid"
    }
    mv "$programs/cni/.publish/overlaynet-cni" "$programs/cni/overlaynet"
}

run_program() {
    if [ -n "$cross" ]; then
        # Without a limit the runtime reserves 256 GB, and the emulator keeps a record of every page.
        DOTNET_GCHeapHardLimit=10000000 "qemu-$machine" -L "/usr/$cross" "$programs/$1" "${@:2}"
    else
        "$programs/$1" "${@:2}"
    fi
}

stage_programs() {
    local kind
    mkdir -p "$root"/usr/{bin,sbin,lib/{overlaynet,cni,netavark}}
    install -m 0755 "$programs"/{overlaynetd,overlaynet,overlaynet-keeper,*.so} "$root/usr/lib/overlaynet/"
    install -m 0755 "$programs/cni/overlaynet" "$root/usr/lib/overlaynet/overlaynet-cni"
    ln -s ../lib/overlaynet/overlaynet "$root/usr/bin/overlaynet"
    ln -s ../lib/overlaynet/overlaynetd "$root/usr/sbin/overlaynetd"
    ln -s ../overlaynet/overlaynet-cni "$root/usr/lib/cni/overlaynet"
    install -m 0755 tools/packaging/netavark-plugin "$root/usr/lib/netavark/overlaynet"
    install -m 0755 tools/docker-plugin "$root/usr/bin/overlaynet-docker-plugin"
    install -D -m 0644 -t "$root/lib/systemd/system" tools/packaging/*.service
    install -D -m 0644 -t "$root/lib/systemd/network" tools/packaging/*.network
    for kind in zones policies services; do
        install -D -m 0644 -t "$root/usr/lib/firewalld/$kind" "tools/packaging/firewalld/$kind"/*.xml
    done
}

stage_configuration() {
    local key meaning
    install -D -m 0644 -t "$root/etc/overlaynet" tools/packaging/overlaynetd.yaml
    # Settings that the file does not describe are appended with their help text.
    sed -n 's/^  --[^ ]*  *\([a-z]*[.A-Za-z]*\): \(.*\)/\1 \2/p' "$work/help" | while read -r key meaning; do
        grep -q "^#$key: " tools/packaging/overlaynetd.yaml || printf '\n# %s\n#%s:\n' "$meaning" "$key"
    done >>"$root/etc/overlaynet/overlaynetd.yaml"
}

stage_documentation() {
    local share=$root/usr/share doc=$root/usr/share/doc/overlaynet
    mkdir -p "$share"/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d,man/man{1,5,8}}
    run_program overlaynet completion bash >"$share/bash-completion/completions/overlaynet"
    run_program overlaynet completion zsh >"$share/zsh/vendor-completions/_overlaynet"
    run_program overlaynet completion fish >"$share/fish/vendor_completions.d/overlaynet.fish"
    run_program overlaynet manual | gzip -9n >"$share/man/man1/overlaynet.1.gz"
    tools/packaging/daemon-manual 8 <"$work/help" | gzip -9n >"$share/man/man8/overlaynetd.8.gz"
    tools/packaging/daemon-manual 5 <"$work/help" | gzip -9n >"$share/man/man5/overlaynetd.yaml.5.gz"
    tools/packaging/licenses "$doc"
    install -m 0644 tools/monitoring/* "$doc/"
    (cd docs && find . -type f ! -path ./examples/compose.yaml -exec install -D -m 0644 {} "$doc/{}" \;)
}

prepare_package() {
    parse_arguments "$@"
    require readelf build
    choose_architecture
    work=$(mktemp -d -t overlaynet-package.XXXXXX)
    trap 'rm -rf "$work"' EXIT
    root=$work/root
    [ -n "$programs" ] || compile_programs
    mkdir -p "$output"
    # The installed modes must not depend on the caller.
    umask 022
    run_program overlaynetd --help >"$work/help"
    stage_programs
    stage_configuration
    stage_documentation
}
