"""Commands and the Rust client. Both sides use a Millrace broker, whose CPU time does not count."""

import json
import os
import re
import signal
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

from .. import records
from ..broker import Broker
from ..java import java, mirrormaker_lib
from ..process import Process, until
from ..trial import Trial, expect, work
from ..wire import Connection, decode
from .groups import commit_request, new_groups
from .services import REGISTRY, Http

KCAT: dict[str, Any] = {"peer": "kcat", "cpu_aim": 0.7, "elapsed_aim": 0.7}
PYTHON = KCAT | {"peer": "Python"}
TOOL = "Kafka's tool"
TOOLS = "org.apache.kafka.tools"


@work("produce-command", 200_000, "`produce` {n} lines of 100 bytes", **KCAT)
def produce(trial: Trial) -> None:
    topic, address, lines = trial.topic(), trial.broker.address, trial.file("lines")
    lines.write_bytes(b"\n".join(records.lines(trial.n)) + b"\n")
    peer = f"kcat -P -b {address} -t {topic} -X acks=all -X enable.idempotence=true"
    trial.command(f"produce {topic} -b {address}", peer.split(), lines)
    expect(trial.count(topic), trial.n, "records")


@work("produce-avro", 20_000, "`produce --schema` of {n} Avro records", settings=REGISTRY, **PYTHON)
def produce_avro(trial: Trial) -> None:
    topic, address, lines = trial.topic(), trial.broker.address, trial.file("lines")
    types = {"id": "long", "text": "string", "price": "double", "paid": "boolean"}
    fields: list[object] = [{"name": name, "type": it} for name, it in types.items()]
    fields.append({"name": "tags", "type": {"type": "array", "items": "string"}})
    schema = json.dumps({"type": "record", "name": "Order", "fields": fields})
    Http(trial, "/subjects").register("orders", {"schema": schema})
    rest = b',"price":12.5,"paid":true,"tags":["new","gift"]}\n'
    lines.write_bytes(b"".join(it[:-1] + rest for it in records.lines(trial.n)))
    url = f"http://127.0.0.1:{trial.broker.ports['http']}"
    script = str(Path(__file__).parent.parent / "avro_producer.py")
    peer = [sys.executable, "-P", script, address, topic, f"{url}/subjects/orders/versions/1"]
    trial.command(f"produce {topic} -b {address} --schema orders --registry {url}", peer, lines)
    expect(trial.count(topic), trial.n, "records")
    first = bytes(next(records.read(trial.connection, topic, 1)).data)
    expect(b"\x04\x06new\x08gift\0" in first, True, "the array in Avro's encoding")


@work("consume-command", 200_000, "`consume` {n} records of 100 bytes", **KCAT)
def consume(trial: Trial) -> None:
    topic, address = trial.topic(), trial.broker.address
    records.kcat(trial, topic, records.lines(trial.n))
    # With its default queue, kcat pauses for a second each time that the queue is full.
    peer = f"kcat -C -q -b {address} -t {topic} -o beginning -c {trial.n}"
    peer += " -X queued.min.messages=10000000 -X queued.max.messages.kbytes=2000000"
    ours = f"consume {topic} -b {address} --from-beginning --max-messages {trial.n}"
    output = trial.command(ours, peer.split())
    expect(output == b"\n".join(records.lines(trial.n)) + b"\n", True, "the output is the input")


@work("log-dump", 50_000, "`log dump --records` of {n} records", peer=TOOL)
def log_dump(trial: Trial) -> None:
    topic, segment = trial.topic(), trial.file(f"{0:020}.log")
    records.kcat(trial, topic, records.lines(trial.n))
    segment.write_bytes(b"".join(it.data for it in records.read(trial.connection, topic, trial.n)))
    peer = [*java(f"{TOOLS}.DumpLogSegments"), "--print-data-log", "--files", str(segment)]
    expect(
        trial.command(f"log dump --records '{segment}'", peer).count(b"text"), trial.n, "records"
    )


@work("groups-describe", 50, "`groups describe` of {n} groups with 20 partitions", peer=TOOL)
def groups_describe(trial: Trial) -> None:
    topic = trial.topic(20)
    commits = [commit_request(it, topic, 20, 0) for it in new_groups(trial, trial.n)]
    for response in trial.connection.exchange(commits, 5):
        decode("OffsetCommit", response)
    flags = f"--bootstrap-server {trial.broker.address} --all-groups"
    peer = [*java(f"{TOOLS}.consumer.group.ConsumerGroupCommand"), "--describe", *flags.split()]
    output = trial.command(f"groups describe {flags}", peer).decode()
    expect(len(re.findall(rf"{topic}\s+\d+\s+0\s+0\s+0\s", output)), trial.n * 20, "rows")


@work("client-produce", 200_000, "The Rust client produces {n} records of 100 bytes", peer=TOOL)
def client_produce(trial: Trial) -> None:
    topic = trial.topic(12)
    flags = f"--bootstrap-server {trial.broker.address} --topic {topic} --record-size 100"
    peer = f"{flags} --num-records {trial.n} --throughput -1".split()
    trial.command(
        f"bench load {flags} --records {trial.n}", java(f"{TOOLS}.ProducerPerformance") + peer
    )
    expect(trial.count(topic, 12), trial.n, "records")


@work("client-consume", 50, "The Rust client consumes {n} MB in a group", peer=TOOL)
def client_consume(trial: Trial) -> None:
    topic, [group] = trial.topic(12), new_groups(trial, 1)
    count = records.fill(trial, topic, trial.n, 12)
    flags = f"--bootstrap-server {trial.broker.address} --topic {topic} --group {group}"
    peer = (
        java(f"{TOOLS}.ConsumerPerformance")
        + f"{flags} --num-records {count} --timeout 60000".split()
    )
    output = trial.command(f"bench load --mode consume --as-kafka {flags} --records {count}", peer)
    expect(int(output.splitlines()[-1].split(b",")[4]), count, "records")


MIRRORMAKER = """clusters=old,new
old.bootstrap.servers={source}
new.bootstrap.servers={target}
old->new.enabled=true
old->new.topics={topic}
old->new.producer.override.batch.size=262144
old->new.producer.override.linger.ms=10
new->old.emit.heartbeats.enabled=false
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
new.session.timeout.ms=600000
new.rebalance.timeout.ms=600000
tasks.max=2
replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
config.storage.replication.factor=1
"""


@work("mirror", 30, "A running mirror copies a backlog of {n} MB", peer="MirrorMaker", fsync=True)
def mirror(trial: Trial) -> None:
    topic, source = trial.topic(12), trial.broker.address
    target = trial.cleanup.enter_context(closing(Broker(trial.millrace, "", trial.broker.folder)))
    command = [trial.millrace, "mirror", "run", "--from", source, "--to", target.address, topic]
    if trial.is_peer:
        file = trial.file("mirrormaker.properties")
        file.write_text(MIRRORMAKER.format(source=source, target=target.address, topic=topic))
        main = "org.apache.kafka.connect.mirror.MirrorMaker"
        command = [*java(main, "-Xmx1g", mirrormaker_lib()), str(file)]
    copier = Process(command, trial.file("mirror.log"), trial.wrapper)
    trial.cleanup.callback(copier.kill)
    copy = trial.cleanup.enter_context(closing(Connection(target.dial())))

    def wait_for(count: int) -> None:
        until(
            lambda: copier.is_running() and sum(trial.offsets([topic], 12, via=copy)) == count,
            "the copy",
        )

    # The first copy warms the JVM.
    count = records.fill(trial, topic, trial.n, 12)
    wait_for(count)
    copier.settle()
    os.kill(copier.pid, signal.SIGSTOP)
    count += records.fill(trial, topic, trial.n, 12)
    with trial.measured(copier):
        os.kill(copier.pid, signal.SIGCONT)
        wait_for(count)
