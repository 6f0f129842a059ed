"""The parts `python` and `imitated` of packaging/check-testcontainers."""

import os
import sys
import time

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from testcontainers.community.kafka import KafkaContainer
from testcontainers.core.container import DockerContainer

TIMEOUT_S = 120
IMAGE = os.environ["IMAGE"]


def use(servers: str) -> None:
    common = {"bootstrap.servers": servers, "log_level": 3}
    admin = AdminClient(common)
    admin.create_topics([NewTopic("orders", 1, 1)])["orders"].result(TIMEOUT_S)
    producer = Producer({**common, "transactional.id": "shop"})
    producer.init_transactions(TIMEOUT_S)
    for value, end in [("aborted", producer.abort_transaction), ("committed", producer.commit_transaction)]:
        producer.begin_transaction()
        producer.produce("orders", value)
        producer.flush(TIMEOUT_S)
        end(TIMEOUT_S)
    consumer = Consumer({**common, "group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    record = consumer.poll(TIMEOUT_S)
    assert record is not None and record.value() == b"committed", record
    consumer.commit(asynchronous=False)
    consumer.close()


def run_module() -> None:
    for number in range(1, int(os.environ["ROUNDS"]) + 1):
        kafka = KafkaContainer(IMAGE) if number % 2 else KafkaContainer(os.environ["KRAFT_IMAGE"]).with_kraft()
        with kafka:
            use(kafka.get_bootstrap_server())
        print(f"round {number} passed", flush=True)


def imitate(name: str, settings: dict[str, str], script: str, phrase: str) -> None:
    """Starts the image with a script, and waits for a phrase on standard output."""
    servers = os.environ["TESTCONTAINERS_HOST_OVERRIDE"] + ":29092"
    container = DockerContainer(IMAGE).with_bind_ports(9092, 29092).with_command(["bash", "-ec", script])
    common = {
        "LISTENERS": "PLAINTEXT://:9092,BROKER://:9093,CONTROLLER://:9094",
        "ADVERTISED_LISTENERS": f"PLAINTEXT://{servers},BROKER://localhost:9093",
        "LISTENER_SECURITY_PROTOCOL_MAP": "BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
        "INTER_BROKER_LISTENER_NAME": "BROKER",
        "CONTROLLER_QUORUM_VOTERS": "1@localhost:9094",
    }
    for setting, value in (common | settings).items():
        container.with_env(f"KAFKA_{setting}", value)
    with container.with_env("CLUSTER_ID", "shop"):
        end = time.monotonic() + TIMEOUT_S
        while phrase.encode() not in container.get_logs()[0]:
            assert time.monotonic() < end, container.get_logs()
            time.sleep(0.1)
        use(servers)
        if "--add-scram" in script:
            assert b"alice" in container.exec(["millrace", "users", "list"]).output
    print(f"{name} passed", flush=True)


def imitate_other_modules() -> None:
    kraft = {"PROCESS_ROLES": "broker,controller", "CONTROLLER_LISTENER_NAMES": "CONTROLLER"}
    ids = {"BROKER_ID": "1", "NODE_ID": "1"}
    apache, confluent = "/etc/kafka/docker/run", "/etc/confluent/docker/run"
    comma = "KAFKA_ADVERTISED_LISTENERS+=,"
    imitate(".NET", kraft | ids, f"{comma}; exec {apache}", "Transitioning from RECOVERY to RUNNING")
    zookeeper = "echo > /etc/confluent/docker/ensure; echo clientPort=2181 > zk; zookeeper-server-start zk &"
    settings = ids | {"ZOOKEEPER_CONNECT": "localhost:2181"}
    imitate(".NET with ZooKeeper", settings, f"{zookeeper} {comma}; exec {confluent}", "[KafkaServer id=1] started")
    script = f"cd /opt/kafka; echo {apache} > start; chmod 755 start; ./start"
    imitate("Rust", kraft | {"BROKER_ID": "1"}, script, "Kafka Server started")
    imitate("Elixir", kraft | {"NODE_ID": "1"}, "millrace-entrypoint", "Kafka Server started")
    user = "kafka-storage format -t shop -c /etc/kafka/kafka.properties --add-scram SCRAM-SHA-512=[name=alice,password=a]"
    script = f"echo '{user}' >> /etc/confluent/docker/configure; {confluent}"
    imitate("Node.js with a SCRAM user", kraft | ids, script, "Kafka Server started")


if sys.argv[1] == "imitated":
    imitate_other_modules()
else:
    run_module()
