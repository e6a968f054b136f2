"""An error of the agent is in the status for as long as it lasts.

    lasting_errors_test.py BIN [CHECK]...

Needs root, iproute2 and nftables.
"""

import contextlib
import signal
import time

from tests.status.system.small_site import run_checks
from tests.support.commands import must


def fill_disk(machine):
    time.sleep(15)  # The agent saves its peers. An error of that file would hide those of the others.
    filler = machine.disk / "filler"
    with contextlib.suppress(OSError):
        filler.write_bytes(bytes(4 * 2**20))
    return filler


def check_a_rotation_waits_for_a_full_disk(site):
    ash, birch, _ = site.boot()
    filler = fill_disk(birch)
    ash.ctl("keys", "rotate")
    assert "will have it" not in ash.expect("keys list", "birch can't save its state", "No space")
    ash.expect("", "birch can't save its state", "disk/keys/", "exit 1")
    filler.unlink()
    ash.expect("", "exit 0")


def check_a_history_that_cannot_be_written(site):
    ash, birch = site.boot(2)
    filler = fill_disk(birch)
    for number in range(10):
        ash.ctl("tags", "set", f"long={str(number) * 500}")
    ash.expect("", "birch can't save its state", "events.jsonl", "No space", "exit 1")
    filler.unlink()
    ash.expect("", "exit 0")


def check_a_runtime_file_that_cannot_be_written(site):
    (ash,) = site.boot(1)
    (ash.runtime_dir / "maintenance").mkdir()
    ash.ctl("maintenance", "on")
    ash.expect("", "ash can't save its state", "run/maintenance", "exit 1")
    (ash.runtime_dir / "maintenance").rmdir()
    ash.expect("", "exit 0")


def check_a_runtime_directory_that_cannot_be_made_again(site):
    ash, birch = site.boot(2)
    inside = "nsenter", "--mount", "--target", str(birch.agent.pid)
    must(*inside, "mount", "--rbind", "-o", "ro", birch.folder, birch.folder)  # as in the packaged unit
    birch.runtime_dir.rename(birch.folder / "gone")
    said = ash.expect("", "birch can't save its state: its runtime directory was removed", "Read-only", "exit 1")
    assert "on birch: systemctl restart memberd" in said and "Repair" not in said, said
    assert ash.member("birch")["state"] == "alive"
    assert birch.log.read_text().count("its runtime directory was removed") == 1
    birch.stop_agent(signal.SIGUSR1)
    birch.start_agent()
    ash.expect("", "exit 0")


def check_a_damaged_key_file(site):
    (ash,) = site.boot(1)
    damaged = ash.disk / "keys/0badc0de.key"
    damaged.touch(0o600)
    ash.stop_agent()
    ash.start_agent()
    ash.expect("", damaged.name, "exit 1")
    damaged.unlink()
    ash.reload()
    ash.expect("", "exit 0")


def check_tags_that_a_reload_cannot_apply(site):
    (ash,) = site.boot(1)
    before = ash.config.read_text()
    assert any(ash.ctl("tags", "set", f"set{number}={'x' * 500}").returncode for number in range(200))
    ash.config.write_text(before + f'[tags]\nmore = "{"x" * 512}"\n')
    ash.reload()
    ash.expect("", "its tags are too large", "exit 1")
    ash.config.write_text(before)
    ash.reload()
    ash.expect("", "exit 0")


if __name__ == "__main__":
    run_checks(globals())
