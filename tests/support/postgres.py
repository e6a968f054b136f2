"""A PostgreSQL server of a test's own, from Debian's package. Needs root."""

import glob
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

import psycopg

from tests.support.waits import wait_until


class Postgres:
    """For `with`. It trusts every client that reaches `host`. Without `is_durable`, it survives its own crash but not
    the machine's.

    With `primary`, it is a standby of that server.
    """

    def __init__(self, port, host="127.0.0.1", is_durable=False, primary=None):
        self.host, self.port, self.url = host, port, f"postgresql://postgres@{host}:{port}/postgres"
        self.folder = tempfile.mkdtemp(prefix="memberd-postgres-")
        self._programs, self._is_durable = max(glob.glob("/usr/lib/postgresql/*/bin")), is_durable
        shutil.chown(self.folder, "postgres")
        if primary:
            command = (
                "pg_basebackup",
                "--checkpoint=fast",
                "--write-recovery-conf",
                "-h",
                primary.folder,
                "-p",
                str(primary.port),
                "-U",
                "postgres",
            )
        else:
            command = "initdb", "--encoding=UTF8", "--locale=C", "--auth=trust"
        subprocess.run(self._command(*command, "--no-sync"), check=True, cwd="/", stdout=subprocess.DEVNULL)
        with open(f"{self.folder}/data/pg_hba.conf", "w") as rules:
            rules.write("local all all trust\nlocal replication all trust\nhost all all all trust\n")
        self.start()

    def _command(self, program, *arguments):
        return [
            "setpriv",
            "--reuid=postgres",
            "--regid=postgres",
            "--clear-groups",
            "--pdeathsig",
            "QUIT",
            f"{self._programs}/{program}",
            "-D",
            f"{self.folder}/data",
            *arguments,
        ]

    def start(self):
        with open(f"{self.folder}/log", "a") as log:
            self.server = subprocess.Popen(
                self._command(
                    "postgres",
                    "-h",
                    self.host,
                    "-p",
                    str(self.port),
                    "-k",
                    self.folder,
                    "-c",
                    f"fsync={self._is_durable}",
                    "-c",
                    "max_connections=200",
                ),
                cwd="/",
                stderr=log,
            )
        wait_until(self._accepts_connections, self._log, 60, pause_s=0.1)

    def _log(self):
        return pathlib.Path(self.folder, "log").read_text()

    def _accepts_connections(self):
        assert self.server.poll() is None, self._log()
        try:
            self.connect().close()
            return True
        except psycopg.OperationalError:
            return False

    def stop(self, how=signal.SIGINT):
        """SIGINT ends the sessions in order, and SIGQUIT is like a crash."""
        self.server.send_signal(how)
        self.server.wait()

    def connect(self):
        return psycopg.connect(
            host=self.folder, port=self.port, user="postgres", autocommit=True, application_name="test"
        )

    def sql(self, statement, *values):
        with self.connect() as connection:
            cursor = connection.execute(statement, values or None)
            return cursor.fetchall() if cursor.description else None

    def set(self, name, value):
        """For all sessions, also open ones."""
        self.sql(f"ALTER SYSTEM SET {name} = '{value}'")
        self.sql("SELECT pg_reload_conf()")
        wait_until(lambda: self.sql(f"SHOW {name}") == [(value,)], f"{name} is {value!r}", 60, pause_s=0.05)

    def sessions(self, condition="true"):
        """The process ids of the sessions that aren't from connect()."""
        return [
            pid
            for (pid,) in self.sql(f"SELECT pid FROM pg_stat_activity WHERE client_addr IS NOT NULL AND {condition}")
        ]

    def end_sessions(self):
        """Returns how many there were."""
        pids = self.sessions()
        self.sql("SELECT pg_terminate_backend(pid) FROM unnest(%s::int[]) AS pid", pids)
        return len(pids)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.server.poll() is None:
            os.kill(self.server.pid, signal.SIGQUIT)
        self.server.wait()
        shutil.rmtree(self.folder, ignore_errors=True)
