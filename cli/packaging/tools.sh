# shellcheck shell=bash
# The tools that memberd is built with, and the Python packages of the quickstart and the tests. cmake/tools.cmake checks the same
# versions in a plain CMake build.

memberd_gcc=16 memberd_cmake=4.4 memberd_python=3.15

# require_tool NAME OLDEST COMMAND...: the command prints the tool's version.
require_tool() {
    local name=$1 oldest=$2 found
    shift 2
    found=$("$@" 2>/dev/null | grep -oE '[0-9]+(\.[0-9]+)*' | head -n 1) || true
    printf '%s\n' "$oldest" "${found:-0}" | sort --version-sort --check=quiet && return
    echo "memberd needs $name $oldest or later, but PATH has ${found:-no $1}${found:+ as $1}." >&2
    return 1
}

# Names all tools that are missing or too old. CMake checks a compiler that CXX names.
require_tools() {
    local status=0
    [[ -n ${CXX-} ]] || require_tool GCC "$memberd_gcc" g++ -dumpfullversion || status=1
    require_tool CMake "$memberd_cmake" cmake --version || status=1
    require_tool Python "$memberd_python" python3 --version || status=1
    ((status == 0)) || echo "cli/install-tools installs GCC, CMake and Python from conda-forge, without root." >&2
    return "$status"
}

# install_from_conda_forge FOLDER PACKAGE...: makes a conda environment, unless the folder has a complete one with these packages.
install_from_conda_forge() {
    local folder=$1 said
    shift
    [[ $(cat "$folder/installed" 2>/dev/null) != "$*" ]] || return 0
    if ! command -v micromamba >/dev/null; then
        echo "micromamba is missing, and is needed to install $*. See https://mamba.readthedocs.io/" >&2
        return 1
    fi
    echo "Installing $* from conda-forge into $folder." >&2
    # With --quiet, micromamba would hide its errors too.
    if ! said=$(micromamba create --yes --override-channels --channel conda-forge --prefix "$folder" "$@" 2>&1); then
        printf '%s\nmicromamba failed; see its last lines above.\n' "$(tail -n 20 <<<"$said")" >&2
        return 1
    fi
    echo "$*" >"$folder/installed"
}

# install_python_packages GROUP...: installs dependency groups of pyproject.toml into the virtual environment build/python.
install_python_packages() {
    local venv=build/python versions=cli/packaging/python_versions.txt interpreter wanted group missing=()
    # The real path: a version manager's link lies in a home folder, where tests that change their user can't follow it.
    interpreter=$(python3 -c 'import os, sys; print(os.path.realpath(sys.executable))') || return
    if [[ $(cat $venv/interpreter 2>/dev/null) != "$interpreter" ]]; then
        "$interpreter" -m venv --clear $venv || return
        echo "$interpreter" >$venv/interpreter
    fi
    wanted=$(cat pyproject.toml $versions | sha256sum)
    for group in "$@"; do
        [[ $(cat "$venv/$group.installed" 2>/dev/null) == "$wanted" ]] || missing+=("$group")
    done
    ((${#missing[@]} > 0)) || return 0
    echo "Installing the Python packages of pyproject.toml from PyPI into $venv: ${missing[*]}"
    if ! $venv/bin/python -m pip install --quiet --disable-pip-version-check --only-binary :all: --constraint $versions \
        "${missing[@]/#/--group=}"; then
        echo "pip failed; see its last lines above. Solve the problem, then try again." >&2
        return 1
    fi
    for group in "${missing[@]}"; do
        echo "$wanted" >"$venv/$group.installed"
    done
}
