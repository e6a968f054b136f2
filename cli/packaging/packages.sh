# shellcheck shell=bash disable=SC2034
# The Debian packages that memberd needs, and a function that installs them. cli/quickstart and tests/run source this
# file.

# Needed to build memberd and memberctl, and to run the quickstart.
memberd_build_tools=(git cmake ninja-build pkg-config python3 libcli11-dev nlohmann-json3-dev)
memberd_libraries=(libzmq3-dev cppzmq-dev libmsgpack-cxx-dev libspdlog-dev libtomlplusplus-dev libxxhash-dev libssl-dev
    libevent-dev libcurl4-openssl-dev libsystemd-dev libhiredis-dev liblz4-dev)
memberd_build_packages=(g++ "${memberd_build_tools[@]}" "${memberd_libraries[@]}")
memberd_quickstart_packages=(python3-msgpack python3-xxhash python3-zmq) # for its subscriber, and that of the README
# Needed to build the same for arm64. libevent-dev can be installed for one architecture only, so it stays the one of this machine.
memberd_arm64_packages=("${memberd_build_tools[@]}" "${memberd_libraries[@]/%/:arm64}" g++-aarch64-linux-gnu qemu-user-static)
memberd_arm64_packages=("${memberd_arm64_packages[@]/#libevent-dev:arm64/libevent-dev}" libevent-{core,extra}-2.1-7:arm64)
# Needed to build and run the tests, and to check Python. tests/run installs ruff from PyPI.
memberd_test_packages=(
    libgtest-dev libgmock-dev libnorm-dev libpgm-dev libkrb5-dev libbsd-dev libsodium-dev python3-zmq python3-msgpack python3-xxhash python3-gevent
    python3-greenlet python3-venv python3-setuptools python3-wheel python3-pytest python3-fastapi python3-pydantic python3-prometheus-client
    adduser mypy openssl procps
)
# Needed to check the format and style of C++ and of shell scripts. Other versions find other mistakes, so this happens on Debian 12 alone.
memberd_style_packages=(clang-format-14 clang-tidy-14 shellcheck)
# Only needed for the system tests: machines with systemd, networks, packages, the web page, alerts, DNS, HAProxy and failover.
memberd_system_packages=(
    mmdebstrap systemd systemd-container dbus procps dpkg-dev devscripts file binutils patchelf iproute2 nftables openssl curl
    chromium prometheus bind9-dnsutils unbound haproxy etcd-server etcd-client patroni postgresql redis-server redis-sentinel
    nginx jq faketime openssh-client python3-grpcio
    python3-uvicorn python3-hypercorn python3-gunicorn python3-httpx python3-yaml python3-psycopg libpq-dev
    python3-aiohttp python3-websockets python3-django golang-go mkdocs python3-markdown-it
)
# Only needed for the slow tests, which `tests/release` runs.
memberd_slow_packages=(
    debootstrap python3-consul2 podman podman-compose runc containernetworking-plugins
    golang-github-containernetworking-plugin-dnsname containerd busybox-static
)
# Only needed for the presets `asan`, `tsan` and `fuzz`, which use clang, and for `bench`.
memberd_clang_packages=(clang libclang-rt-dev lld)
memberd_bench_packages=(libbenchmark-dev)

# Prints the given packages that are not installed, one on each line.
missing_packages() {
    local package
    for package in "$@"; do
        case $(dpkg-query -W -f='${db:Status-Abbrev}' "$package" 2>/dev/null) in
            ii*) ;;
            *) echo "$package" ;;
        esac
    done
}

# Installs the given packages if they are missing, and says so first. If that is impossible, prints what to do to stderr
# and returns 1.
install_packages() {
    if ! command -v dpkg-query >/dev/null || ! command -v apt-get >/dev/null; then
        echo "This is not a Debian system: install packages like these, then use --no-install: $*" >&2
        return 1
    fi
    local missing=() as_root=() log
    mapfile -t missing < <(missing_packages "$@")
    if ((${#missing[@]} == 0)); then
        return 0
    fi
    if ((EUID != 0)); then
        if ! command -v sudo >/dev/null; then
            echo "Packages are missing, and sudo is not installed: run 'apt-get install ${missing[*]}' as root, then try again." >&2
            return 1
        fi
        as_root=(sudo)
    fi
    echo "Installing ${#missing[@]} missing packages with apt-get${as_root[0]:+ (as root, with sudo)}: ${missing[*]}"
    log=$(mktemp)
    if ! { "${as_root[@]}" apt-get update -q &&
        "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends \
            -o DPkg::Lock::Timeout=120 "${missing[@]}"; } >"$log" 2>&1 </dev/null; then
        tail -n 20 "$log" >&2
        rm -f "$log"
        echo "apt-get failed; see its last lines above. Solve the problem, then try again." >&2
        return 1
    fi
    rm -f "$log"
    echo "Installed."
}
