# shellcheck shell=sh
# What an installation, an upgrade and a removal do to a machine, besides copying files. The Debian package's scripts and the tar file's
# installer share these functions. Each script defines `invoke VERB UNIT...`, which starts, stops or restarts units, and never fails.

restart_if_running() {
    case $(systemctl show --property=ActiveState --value "$1") in
        active | activating | reloading) invoke restart "$1" ;;
    esac
}

# Leaves a note for the next installation. People may have deleted the folder, and that must not stop the removal.
# The folder belongs to the user memberd, so root follows no link in it.
note() {
    { mkdir -p /var/lib/memberd && echo "$2" | dd of="/var/lib/memberd/$1" oflag=append,nofollow,nonblock conv=notrunc; } 2>/dev/null || true
}

# Prints a note. The user memberd can replace it at any time, so this checks a copy: only a regular file of root counts.
read_note() {
    copies=$(mktemp -d)
    cp -a "/var/lib/memberd/$1" "$copies/note" || true
    find "$copies" -maxdepth 1 -type f -user root -exec cat {} +
    rm -rf "$copies"
}

# The script defines add_group and add_user.
create_user() {
    # People may have made this user themselves, or deleted one of the two.
    if ! getent group memberd >/dev/null; then
        add_group
    fi
    if ! getent passwd memberd >/dev/null; then
        add_user
    fi
}

# create_configuration EXAMPLE PREVIOUS: PREVIOUS is empty at the first installation.
create_configuration() {
    # `memberctl setup` changes this file. If the package owned it, dpkg would ask about it at every upgrade.
    if [ -z "$2" ] && [ ! -e /etc/memberd/memberd.toml ]; then
        install -D -m 644 "$1" /etc/memberd/memberd.toml
    fi
    # The manual tells people to write files there.
    mkdir -p /etc/memberd/services
}

# Failover units become ordinary ones. With the drop-ins, they would start nowhere, and without them everywhere. So
# they stop here, don't start at the next boot, and the administrator reads their names.
give_units_back() {
    files=$(grep -ls '^# Written by memberd, because' /etc/systemd/system/*.d/memberd.conf) || true
    if [ -z "$files" ]; then
        return
    fi
    if [ -d /run/systemd/system ]; then
        invoke stop 'memberd-unit@*' # Another machine takes over, if one waits.
    fi
    rm -f /etc/systemd/system/multi-user.target.wants/memberd-unit@*.service
    echo "memberd no longer decides where these units run. Start each on the machine that should have it, and only there:" >&2
    for file in $files; do
        unit=$(basename "$(dirname "$file")" .d)
        rm -f "$file"
        rmdir "$(dirname "$file")" 2>/dev/null || true # Others may have files there.
        case "$unit" in memberd-standby@*) continue ;; esac
        systemctl --quiet disable "$unit" 2>/dev/null || true
        start="systemctl enable --now $unit"
        # Some are also started by others, such as postgresql@15-main.
        if systemctl --quiet mask "$unit" 2>/dev/null; then
            note masked-units "$unit"
            start="systemctl unmask $unit; $start"
        fi
        echo "    $start" >&2
    done
    if [ -d /run/systemd/system ]; then
        systemctl daemon-reload || true
    fi
}

# Undoes give_units_back. The units stay masked until their drop-ins are back.
reclaim_units() {
    if [ -e /var/lib/memberd/masked-units ]; then
        memberctl units apply /etc/memberd/services || true
        read_note masked-units | xargs -r systemctl --quiet unmask || true
        rm -rf /var/lib/memberd/masked-units
    fi
}

# Needs a running systemd.
stop_services() {
    if systemctl --quiet is-active memberd; then
        note start-again
    fi
    if systemctl --quiet is-active memberd-store; then
        note start-store-again
    fi
    # The agent leaves its cluster. Others needn't wait for a member that doesn't return.
    invoke stop memberd.service memberd-store.service
}

# resume_services PREVIOUS: undoes stop_services. Unless PREVIOUS is empty, it also restarts a running agent. Needs a running systemd.
resume_services() {
    systemctl daemon-reload || true
    if [ -e /var/lib/memberd/start-store-again ]; then
        rm -rf /var/lib/memberd/start-store-again
        invoke start memberd-store.service
    fi
    if [ -e /var/lib/memberd/start-again ]; then
        # It ran until memberd was removed.
        rm -rf /var/lib/memberd/start-again
        invoke start memberd.service
    elif [ -n "$1" ]; then
        # After an upgrade, only an agent that runs already continues with the new program. It is back within a second, so
        # it keeps its keys.
        restart_if_running memberd.service
    fi
}
