# shellcheck shell=bash disable=SC2034
# How cli/quickstart and tests/run configure a preset. They share build/dev, so any difference would compile everything again.

is_debian12=$([[ $(. /etc/os-release && echo "$ID${VERSION_ID-}") == debian12 ]] && echo yes || echo no)

if command -v ccache >/dev/null; then
    export CMAKE_CXX_COMPILER_LAUNCHER=${CMAKE_CXX_COMPILER_LAUNCHER-ccache}
    export CCACHE_BASEDIR=${CCACHE_BASEDIR-$PWD} # So a fresh clone has hits too.
fi

# What the preset dev needs besides memberd_build_packages. Without GoogleTest, it has no precompiled header.
memberd_dev_packages=(libgtest-dev libgmock-dev)
[[ $is_debian12 == no ]] || memberd_dev_packages+=(clang lld)

# configure_preset PRESET [WRAPPER...]: runs cmake, inside the wrapper if there is one. Prints its output only if it fails.
configure_preset() {
    local preset=$1 log status=0 compiler=()
    shift
    # Unoptimised, clang needs half of GCC's time. The CI tests only the clang of Debian 12.
    if [[ $preset == dev && $is_debian12 == yes && ! -v CXX ]] && hash clang++ ld.lld 2>/dev/null; then
        compiler=(env CXX=clang++ LDFLAGS=-fuse-ld=lld)
    fi
    log=$(mktemp)
    "$@" "${compiler[@]}" cmake --preset "$preset" >"$log" 2>&1 || status=$?
    ((status == 0)) || cat "$log" >&2
    rm -f "$log"
    ((status == 0)) && remove_stale_precompiled_header "build/$preset"
}

# The headers of an upgraded package keep their old modification times, so ninja would keep a precompiled header that clang then
# refuses. Their ctime shows the upgrade. Other packages don't count: tests/run installs some after the quickstart has built.
remove_stale_precompiled_header() {
    local build=$1 header=tests/CMakeFiles/memberd_precompiled.dir/cmake_pch.hxx.pch included
    [[ -e $build/$header ]] || return 0
    mapfile -t included < <(ninja -C "$build" -t deps "$header" | sed -n 's|^ *\(/usr/\)|\1|p')
    if ((${#included[@]} == 0)) || [[ -n $(find "${included[@]}" -cnewer "$build/$header" -print -quit 2>/dev/null) ]]; then
        rm "$build/$header"
    fi
}
