"""One node of Millrace or Kafka on loopback, with the same settings on both."""

import shutil
import socket
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack, closing
from pathlib import Path

from .java import SERVER, java
from .process import Process, until
from .wire import Connection

# Millrace always fsyncs its internal topics. The first line makes Kafka do so too, and a topic that
# needs no fsync says so itself. The delays are short so that no work waits for a timer.
COMMON = """
log.flush.interval.messages=1
log.dirs={folder}/data
listeners=PLAINTEXT://127.0.0.1:{plain}
auto.create.topics.enable=false
log.segment.delete.delay.ms=0
group.initial.rebalance.delay.ms=0
group.streams.initial.rebalance.delay.ms=0
group.streams.assignment.interval.ms=0
"""
KAFKA = """
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:{controller}
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,\
SASL_PLAINTEXT:SASL_PLAINTEXT
log.initial.task.delay.ms=500
group.consumer.assignment.interval.ms=0
group.share.assignment.interval.ms=0
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
"""
CERTIFICATE = (
    "openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=broker -keyout broker.pem "
    "-addext subjectAltName=IP:127.0.0.1 -out broker.crt && cat broker.crt >> broker.pem"
)


def free_ports(*names: str) -> dict[str, int]:
    with ExitStack() as stack:
        servers = {it: stack.enter_context(socket.create_server(("127.0.0.1", 0))) for it in names}
        return {name: it.getsockname()[1] for name, it in servers.items()}


class Broker:
    """Kafka if `binary` is None. `settings` may name {folder} and the keys of `ports`."""

    def __init__(
        self, binary: str | None, settings: str, parent: Path, wrapper: Sequence[str] = ()
    ) -> None:
        self.folder = Path(tempfile.mkdtemp(dir=parent))
        self.data = self.folder / "data"
        self.ports = free_ports("plain", "controller", "tls", "sasl", "http")
        self.address = f"127.0.0.1:{self.ports['plain']}"
        self.wrapper = wrapper
        # The topics that later runs of the same work use again, by the work's size.
        self.kept: dict[int, list[str]] = {}
        text = (COMMON + ("" if binary else KAFKA) + settings).replace("{folder}", str(self.folder))
        for name, port in self.ports.items():
            text = text.replace(f"{{{name}}}", str(port))
        values = dict(it.split("=", 1) for it in text.splitlines() if it)
        if not binary:
            values["listeners"] += f",CONTROLLER://127.0.0.1:{self.ports['controller']}"
        if "ssl.keystore.location" in values:
            subprocess.run(
                CERTIFICATE, shell=True, cwd=self.folder, check=True, capture_output=True
            )
        file = self.folder / "server.properties"
        file.write_text("".join(f"{name}={value}\n" for name, value in values.items()))
        if binary:
            self.command = [binary, "serve", str(file)]
        else:
            arguments = ["format", "-t", "bWlsbHJhY2UtY29tcGFyZQ", "-c", str(file)]
            tool = java("kafka.tools.StorageTool", "-XX:TieredStopAtLevel=1")
            subprocess.run([*tool, *arguments], check=True, stdout=subprocess.DEVNULL)
            self.command = [*java("kafka.Kafka", SERVER), str(file)]
        self.start()

    def start(self) -> None:
        self.process = Process(self.command, self.folder / "broker.log", self.wrapper)
        try:
            until(lambda: self.process.is_running() and self.is_ready(), "the broker", 0.01)
        except BaseException:
            self.process.kill()
            raise

    def is_ready(self) -> bool:
        with closing(Connection(self.dial())) as connection:
            return bool(connection.call("Metadata", Topics=[])["Brokers"])

    def dial(self, listener: str = "plain") -> socket.socket:
        return socket.create_connection(("127.0.0.1", self.ports[listener]), timeout=180)

    def close(self) -> None:
        self.process.kill()
        shutil.rmtree(self.folder)
