"""A real agent among played members that go through weeks of deploys and of pods in a minute."""

import pathlib
import sys
from unittest import mock

from tests.support import SOURCES

sys.path.append(str(SOURCES / "chaos/size"))
import feeder  # noqa: E402
from feeder import STEADY_COUNT, name_of  # noqa: E402
from large_cluster import LargeCluster, enter_namespaces, memory_mib  # noqa: E402
from records import ALIVE, LEFT, Record  # noqa: E402

__all__ = ["REQUEST_MIB", "STEADY_COUNT", "Hosts", "Pods", "cluster_of", "enter_namespaces", "memory_mib", "name_of"]

REQUEST_MIB = 36  # what the Kubernetes manifests request for an agent
TAGS = 7  # the index in the metadata; keys and values alternate there
PORT, STATE = 3, 5  # indexes in an instance


class Hosts(feeder.Feeder):
    def deploy(self, index: int, port: int) -> None:
        """On each member in turn, drains and ends the instance with this index, and starts it on the new port."""
        for record in self.members:
            instance = record.services[1 + index]
            for state in feeder.DRAINING, feeder.ENDED, feeder.READY:
                instance[STATE] = state
                instance[PORT] = port if state == feeder.READY else instance[PORT]
                self.change_instance(record, instance)

    def acquire_or_release_job(self, number: int) -> None:
        """As start_or_end_job(), for the holder of a lease."""
        record = self.members[number]
        tags = dict(zip(record.metadata[TAGS][::2], record.metadata[TAGS][1::2]))
        if tags.pop("memberd-turns", None) is None:
            tags["memberd-turns"] = "job"
        record.metadata[TAGS] = [word for tag in sorted(tags.items()) for word in tag]
        self.refute(record)
        self.start_or_end_job(number)


class Pods(feeder.Feeder):
    def make(self, number: int, generation: int) -> Record:
        record = super().make(number, generation)
        del record.metadata[TAGS][:2]  # A pod has no service files, so it declares nothing.
        self.table.put(record)
        return record

    def turn_over(self, number: int) -> None:
        """A pod with a new name and address replaces this one. Every tenth crashes, and the others leave."""
        self.add()
        if number % 10 == 0:
            self.kill([number])
        else:
            self.members[number].state = LEFT
            self.table.put(self.members[number])
            self.tell(feeder.GOSSIP, [], [self.members[number].for_gossip()])

    def forget_departed(self) -> None:
        for record in list(self.table.by_key.values()):
            if record.state != ALIVE:
                self.table.remove(record)
        for key in [key for key in self.links if self.table.by_name[key[0]].state != ALIVE]:
            self.poller.unregister(self.links[key])
            self.links.pop(key).close()


def cluster_of(kind: type[feeder.Feeder], programs: pathlib.Path, count: int, instance_count: int) -> LargeCluster:
    with mock.patch.object(feeder, "Feeder", kind):
        return LargeCluster(programs, count, instance_count)
