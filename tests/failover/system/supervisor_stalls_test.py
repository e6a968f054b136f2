"""systemd's watchdog spares a supervisor that stalls briefly, or waits for its agent, and kills one that hangs.

    supervisor_stalls_test.py BIN

Needs root and the Debian packages systemd-container, etcd-server, etcd-client and iproute2.
"""

import time

from tests.support import unit_pair

KILLED = "Watchdog timeout"


class SupervisorStalls(unit_pair.UnitPair):
    units = {"db": ""}

    def step_a_stall_of_2_5_s_ends_nothing(self):
        supervisor = self.show(self.ash, "memberd-unit@db", "MainPID")
        for pause_s in (1.1, 1.4, 1.7, 2):  # So the stalls begin at different times after a keep-alive.
            self.ash.must("sh", "-c", f"kill -STOP {supervisor}; sleep 2.5; kill -CONT {supervisor}")
            time.sleep(pause_s)
        self.assertNotIn(KILLED, self.ash.log("memberd-unit@db"))
        self.expect_undisturbed("db")

    def step_a_supervisor_outlasts_a_silent_agent_at_its_start(self):
        agent = self.show(self.elm, "memberd", "MainPID")
        self.elm.must("sh", "-c", f"kill -STOP {agent}; systemctl restart memberd-unit@db; sleep 7; kill -CONT {agent}")

        self.assertNotIn(KILLED, self.elm.log("memberd-unit@db"))
        self.expect_standby(self.elm, "db")

    def step_a_longer_stall_moves_the_unit(self):
        self.ash.must("sh", "-c", f"kill -STOP {self.show(self.ash, 'memberd-unit@db', 'MainPID')}")

        self.expect("db", "systemd kills the supervisor", lambda: KILLED in self.ash.log("memberd-unit@db"), 10)
        self.expect_on(self.elm, "db")


if __name__ == "__main__":
    unit_pair.main()
