"""memberctl setup learns the name of the cluster from its members, or says why it can't.

setup_test.py MEMBERD MEMBERCTL
"""

import pathlib
import subprocess
import sys
import tempfile

from tests.support.agents import free_ports, launch_agent, start_agent
from tests.support.commands import expect

MEMBERD, MEMBERCTL = sys.argv[1:]


def setup(folder, port, *options):
    command = [MEMBERCTL, "setup", "--dir", folder, "--join", f"127.0.0.1:{port}", *options]
    done = subprocess.run(command, capture_output=True, text=True, umask=0o077)
    return done.returncode, done.stdout + done.stderr


def ask(runtime_dir, *words):
    done = subprocess.run([MEMBERCTL, "--runtime-dir", runtime_dir, *words], capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


def check_waiting_agent(root, port):
    """Another program has the port. Only the agent knows."""
    command = [MEMBERD, "--name", "late", "--bind", f"127.0.0.1:{port}", "--runtime-dir", f"{root}/late"]
    agent = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    try:
        expect("can't start yet" in agent.stderr.readline(), "it waits for its port")
        code, said = ask(f"{root}/late", "members")
        expect(
            code == 3 and "can't start yet" in said and str(port) in said, f"memberctl says what it waits for:\n{said}"
        )
    finally:
        agent.kill()
        agent.wait()
    code, said = ask(f"{root}/late", "members")
    expect(code == 3 and "can't start yet" not in said, f"nothing is left of that when it has ended:\n{said}")


def check_refused_key(root):
    """A change that the agent refuses has no effect later."""
    keys = pathlib.Path(root, "keys")
    before = (keys / "in-use").read_text()
    subprocess.run([MEMBERCTL, "keys", "generate", keys], check=True, stdout=subprocess.DEVNULL)
    new = next(file.stem for file in keys.glob("*.key") if file.stem != before.strip())
    damaged = keys / "00000001.key"
    damaged.write_text("damaged")
    damaged.chmod(0o640)
    code, said = ask(f"{root}/closed", "keys", "use", new)
    expect(code != 0 and "nothing has changed" in said, f"the agent refuses:\n{said}")
    expect((keys / "in-use").read_text() == before, "the old key stays in use")
    code, said = ask(f"{root}/closed", "keys", "retire", new)
    expect(code != 0 and (keys / f"{new}.key").exists(), f"no key is removed:\n{said}")
    damaged.unlink()
    code, said = ask(f"{root}/closed", "keys", "use", new)
    expect(code == 0 and (keys / "in-use").read_text().strip() == new, f"now it works:\n{said}")


def main():
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root:
        open_port, closed_port, dead_port = free_ports(3)
        subprocess.run([MEMBERCTL, "keys", "generate", f"{root}/keys"], check=True, stdout=subprocess.DEVNULL)
        subprocess.run([MEMBERCTL, "keys", "generate", f"{root}/other/keys"], check=True, stdout=subprocess.DEVNULL)
        agents = [start_agent(MEMBERD, root, "open", open_port, open_port)]
        command = [
            MEMBERD,
            "--name",
            "closed",
            "--cluster",
            "secret",
            "--bind",
            f"127.0.0.1:{closed_port}",
            "--keys",
            f"{root}/keys",
        ]
        agents.append(launch_agent([*command, "--runtime-dir", f"{root}/closed"]))
        try:
            code, said = setup(f"{root}/new", open_port, "--insecure")
            expect(code == 0, f"it finds the cluster:\n{said}")
            settings = pathlib.Path(f"{root}/new/memberd.toml")
            expect(f'cluster = "{root}"' in settings.read_text(), "the name is in the file")
            expect(settings.stat().st_mode & 0o777 == 0o644, "the agent's user can read it, whatever the umask of root")

            code, said = setup(f"{root}/other", closed_port)
            expect(
                code != 0 and f"127.0.0.1:{closed_port} closes" in said and "does not accept the keys" in said,
                f"it names the member with other keys:\n{said}",
            )

            code, said = setup(f"{root}/alone", dead_port, "--insecure")
            expect(
                code != 0 and f"127.0.0.1:{dead_port} does not answer" in said, f"it says that nobody answers:\n{said}"
            )

            check_waiting_agent(root, open_port)
            check_refused_key(root)
        finally:
            for agent in agents:
                agent.kill()
                agent.wait()


if __name__ == "__main__":
    main()
