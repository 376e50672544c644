# shellcheck shell=bash
# How the build scripts run MSBuild. Source it, then: msbuild ARGUMENT...

# No MSBuild process may outlive the build and hold files of a tree that goes away. No ICU: the SDK may be installed without it.
export DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 MSBUILDDISABLENODEREUSE=1 DOTNET_CLI_USE_MSBUILD_SERVER=0
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1
# Profile-guided JIT and write-protected code pages cost compilers and tests more than they give. Native programs have no JIT.
export DOTNET_TieredPGO=0 DOTNET_EnableWriteXorExecute=0

# One compiler server compiles all projects, so the compiler and its analyzers are loaded and JIT-compiled once. It is this build's own
# and is stopped afterwards, unless OVERLAYNET_COMPILER_SERVER names one to keep; that one exits after ten idle minutes.
# The compilers keep most of what they allocate, so they collect only every 256 MB, in the foreground.
msbuild() {
    local server=${OVERLAYNET_COMPILER_SERVER:-overlaynet-$$-$RANDOM} code=0 sdk
    DOTNET_gcConcurrent=0 DOTNET_gcServer=0 DOTNET_GCgen0size=10000000 \
        dotnet msbuild -nologo -p:UseSharedCompilation=true -p:SharedCompilationId="$server" "$@" || code=$?
    [ -z "${OVERLAYNET_COMPILER_SERVER:-}" ] || return "$code"
    sdk=$(dirname "$(readlink -f "$(command -v dotnet)")")/sdk/$(dotnet --version)
    dotnet exec "$sdk/Roslyn/bincore/VBCSCompiler.dll" -shutdown -pipename:"$server" >/dev/null 2>&1 || true
    return "$code"
}

# Runs find(1)'s actions on what builds make in the tree, which is the current directory.
build_outputs() { find . -path ./.git -prune -o -type d \( -path ./out -o -name bin -o -name obj \) -prune "$@"; }

# The first build often runs under sudo: at exit, what root made belongs to the tree's owner, who builds next.
keep_owner() {
    [ "$(id -u)" != 0 ] || [ "$(stat -c %u .)" = 0 ] || trap 'build_outputs -exec chown -R --reference=. {} +' EXIT
}
