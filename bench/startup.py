#!/usr/bin/env python3
"""Measures the time from the start of a new broker's process to the first record read in a group.

    bench/startup.py OUT

  millrace        A single node, as `millrace serve` starts it
  millrace-kraft  A quorum of one, from the same file as Kafka
  kafka           Apache Kafka, with the settings of Testcontainers

Directories are formatted before the clock starts. Once the port is open, librdkafka creates a topic,
writes a record and reads it. No broker delays the first rebalance. Every run goes to OUT/runs.tsv, and
the medians to OUT/medians.tsv. The exit code is 1 if Millrace needs over a tenth of Kafka's time.

It needs Java and `pip install confluent-kafka`. MILLRACE_BIN names the binary, MILLRACE_KAFKA_LIB the
folder of Kafka's jars, RUNS (7) the number of runs, and PORT (9892) the first of two free ports.
"""

import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic

TIMEOUT_S = 120
PORT = int(os.environ.get("PORT", "9892"))
MILLRACE = os.environ.get("MILLRACE_BIN", "millrace")
JARS = os.environ.get("MILLRACE_KAFKA_LIB", str(Path.home() / ".cache/millrace/kafka-4.4.0/lib"))
JAVA = ["java", f"-Dlog4j2.configurationFile={Path(__file__).parent}/kafka/log4j2.xml", "-cp", f"{JARS}/*"]
CLUSTER_ID = "bWlsbHJhY2UtY29tcGFyZQ"
COMMON = """group.initial.rebalance.delay.ms=0
offsets.topic.num.partitions=1
offsets.topic.replication.factor=1
"""
ALONE = f"listeners=PLAINTEXT://127.0.0.1:{PORT}"
KRAFT = f"""{ALONE},CONTROLLER://localhost:{PORT + 1}
node.id=1
process.roles=broker,controller
controller.listener.names=CONTROLLER
controller.quorum.voters=1@localhost:{PORT + 1}"""


def prepare(broker: str, folder: str) -> list[str]:
    """Formats a directory, and returns the command that starts the broker."""
    file = f"{folder}/server.properties"
    Path(file).write_text(f"{COMMON}log.dirs={folder}/data\n{ALONE if broker == 'millrace' else KRAFT}\n")
    storage, serve = [MILLRACE, "storage"], [MILLRACE, "serve"]
    if broker == "kafka":
        storage, serve = [*JAVA, "kafka.tools.StorageTool"], [*JAVA, "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "kafka.Kafka"]
    command = [*storage, "format", "--cluster-id", CLUSTER_ID, "--config", file]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    return [*serve, file]


def is_port_open() -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", PORT)) == 0


def read_first_record() -> float:
    """Returns the time at which the record was read."""
    common = {"bootstrap.servers": f"127.0.0.1:{PORT}", "log_level": 0}
    admin = AdminClient(common)
    admin.create_topics([NewTopic("orders", 1, 1)])["orders"].result(TIMEOUT_S)
    producer = Producer(common)
    producer.produce("orders", "first")
    producer.flush(TIMEOUT_S)
    consumer = Consumer({**common, "group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    record = consumer.poll(TIMEOUT_S)
    end = time.monotonic()
    assert record is not None and record.value() == b"first", record
    consumer.close()
    return end


def measure(broker: str, out: Path) -> float:
    assert not is_port_open(), "the port is in use; set PORT"
    with tempfile.TemporaryDirectory(dir=out) as folder, (out / f"{broker}.log").open("w") as log:
        command = prepare(broker, folder)
        start = time.monotonic()
        with subprocess.Popen(command, stdout=log, stderr=log) as process:
            try:
                while not is_port_open():
                    assert process.poll() is None and time.monotonic() < start + TIMEOUT_S, f"see {log.name}"
                    time.sleep(0.002)
                return (read_first_record() - start) * 1000
            finally:
                process.terminate()


def main(out: Path) -> int:
    out.mkdir(parents=True, exist_ok=True)
    times: dict[str, list[float]] = {"millrace": [], "millrace-kraft": [], "kafka": []}
    for _ in range(int(os.environ.get("RUNS", "7"))):
        for broker, runs in times.items():
            runs.append(measure(broker, out))
    rows = [f"{broker}\t{ms:.0f}\n" for broker, runs in times.items() for ms in runs]
    (out / "runs.tsv").write_text("broker\tms\n" + "".join(rows))
    medians = {broker: statistics.median(runs) for broker, runs in times.items()}
    table = "broker\tmedian_ms\tlowest_ms\thighest_ms\tof_kafka\n"
    for broker, ms in medians.items():
        table += f"{broker}\t{ms:.0f}\t{min(times[broker]):.0f}\t{max(times[broker]):.0f}\t{ms / medians['kafka']:.3f}\n"
    (out / "medians.tsv").write_text(table)
    print(table, end="")
    return int(max(medians["millrace"], medians["millrace-kraft"]) > medians["kafka"] / 10)


sys.exit(main(Path(sys.argv[1])) if len(sys.argv) == 2 else __doc__)
