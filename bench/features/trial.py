"""The definition of a work, and one trial of it: its broker, its topics and its clock."""

import os
import shlex
import signal
import subprocess
import threading
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .broker import Broker
from .process import TIMEOUT_S, Process, cpu_s, until
from .wire import Connection, Struct

NO_FSYNC = str(2**63 - 1)


@dataclass(frozen=True)
class Work:
    name: str
    run: Callable[[Trial], None]
    usual: int
    """The usual size. The large one is ten times that."""
    what: str
    """Says what is done, with {n} for the size."""
    peer: str | None = "Kafka"
    """Any other than Kafka is a program that runs in place of our command, on a Millrace broker."""
    cpu_aim: float = 0.5
    elapsed_aim: float = 1
    fsync: bool = False
    """Whether both sides wait for fsyncs. The elapsed time then has no aim."""
    settings: str = ""
    warms_up: bool = True

    @property
    def is_command(self) -> bool:
        return self.peer not in ("Kafka", None)


WORKS: dict[str, Work] = {}


def work[F: Callable[..., None]](
    name: str, usual: int, what: str, *arguments: Any, **options: Any
) -> Callable[[F], F]:
    """Registers a function, which is called with a Trial and `arguments`."""

    def register(function: F) -> F:
        WORKS[name] = Work(name, lambda it: function(it, *arguments), usual, what, **options)
        return function

    return register


def expect(found: object, wanted: object, what: str) -> None:
    if found != wanted:
        raise AssertionError(f"{what}: expected {wanted!r:.200}, but found {found!r:.200}")


@dataclass
class Trial:
    work: Work
    broker: Broker
    n: int
    scale: float
    millrace: str
    is_peer: bool
    wrapper: Sequence[str]
    attach: str
    cleanup: ExitStack
    figures: tuple[float, float] | None = None
    """The seconds of CPU time and of elapsed time."""

    def __post_init__(self) -> None:
        self.name = f"t{uuid.uuid4().hex[:8]}"
        self.topics: dict[str, int] = {}
        self.connection = self.connect()

    def scaled(self, count: int) -> int:
        """A count that is the same at both sizes."""
        return max(2, round(count * self.scale))

    def connect(self) -> Connection:
        return self.cleanup.enter_context(closing(Connection(self.broker.dial())))

    def file(self, name: str) -> Path:
        return self.broker.folder / name

    def call(self, api: str, **fields: Any) -> Struct:
        return self.connection.call(api, **fields)

    def request_topics(self, names: list[str], partitions: int, configs: dict[str, str]) -> None:
        configs = {"flush.messages": "1" if self.work.fsync else NO_FSYNC} | configs
        pairs = [{"Name": name, "Value": value} for name, value in configs.items()]
        shape = {"NumPartitions": partitions, "ReplicationFactor": 1, "Configs": pairs}
        topics = [shape | {"Name": it} for it in names]
        created = self.call("CreateTopics", Topics=topics, timeoutMs=170_000)["Topics"]
        self.topics |= {it["Name"]: it["TopicId"] for it in created}

    def create(self, count: int, partitions: int, configs: dict[str, str]) -> list[str]:
        """Creates topics, and waits until their partitions are served."""
        names = [f"{self.name}-{len(self.topics) + it}" for it in range(count)]
        self.request_topics(names, partitions, configs)
        until(lambda: self.offsets(names, partitions), "new topics")
        return names

    def topic(self, partitions: int = 1, configs: dict[str, str] | None = None) -> str:
        return self.create(1, partitions, configs or {})[0]

    def offsets(
        self,
        topics: list[str],
        partitions: int = 1,
        time_ms: int = -1,
        via: Connection | None = None,
    ) -> list[int]:
        asked = [{"PartitionIndex": it, "Timestamp": time_ms} for it in range(partitions)]
        wanted = [{"Name": it, "Partitions": asked} for it in topics]
        found = (via or self.connection).call("ListOffsets", ReplicaId=-1, Topics=wanted)["Topics"]
        return [it["Offset"] for topic in found for it in topic["Partitions"]]

    def count(self, topic: str, partitions: int = 1) -> int:
        return sum(self.offsets([topic], partitions))

    def configure(self, name: str, setting: str, value: str, resource_type: int = 2) -> None:
        resource = {"ResourceType": resource_type, "ResourceName": name}
        change = {"Configs": [{"Name": setting, "Value": value}]}
        self.call("IncrementalAlterConfigs", Resources=[resource | change])

    def delete_topics(self) -> None:
        if self.topics:
            self.call("DeleteTopics", TopicNames=list(self.topics), TimeoutMs=170_000)
            self.topics = {}
            until(lambda: not any(self.broker.data.glob(f"{self.name}-*")), "deleted files")

    def quiesce(self) -> None:
        """Keeps the work that the preparation has caused out of the measurement."""
        self.broker.process.settle()
        subprocess.run(["sync", "-f", self.broker.folder], check=True)

    @contextmanager
    def profiled(self, pid: int) -> Iterator[None]:
        if not self.attach:
            yield
            return
        with subprocess.Popen(shlex.split(self.attach.replace("{pid}", str(pid)))) as profiler:
            try:
                time.sleep(1)
                yield
            finally:
                profiler.send_signal(signal.SIGINT)

    @contextmanager
    def measured(
        self, process: Process | None = None, is_done: Callable[[], bool] = lambda: True
    ) -> Iterator[None]:
        """The CPU time includes what the process does afterwards, until it `is_done` and idle."""
        process = process or self.broker.process
        self.quiesce()
        with self.profiled(process.pid):
            before = cpu_s(process.pid)
            begun = time.perf_counter()
            yield
            elapsed = time.perf_counter() - begun
            until(is_done, "the work in the background", 0.5)
            self.figures = (process.settle() - before, elapsed)

    def command(self, ours: str, peer: Sequence[str], stdin: Path = Path(os.devnull)) -> bytes:
        """Measures `millrace` with the arguments `ours`, or the peer. Returns its output."""
        command = peer if self.is_peer else [*self.wrapper, self.millrace, *shlex.split(ours)]
        output, errors = self.file("stdout"), self.file("stderr")
        self.quiesce()
        with stdin.open() as source, output.open("w") as sink, errors.open("w") as log:
            begun = time.perf_counter()
            child = subprocess.Popen(command, stdin=source, stdout=sink, stderr=log)
            self.cleanup.callback(child.kill)
            watchdog = threading.Timer(TIMEOUT_S, child.kill)
            watchdog.start()
            self.cleanup.callback(watchdog.cancel)
            _, status, usage = os.wait4(child.pid, 0)
            self.figures = (usage.ru_utime + usage.ru_stime, time.perf_counter() - begun)
            child.returncode = os.waitstatus_to_exitcode(status)
        expect(child.returncode, 0, f"exit code after {errors.read_text()[-600:]!r}")
        return output.read_bytes()
