"""An application with an encrypted field, which is moved from one registry to another.

Each line of its input is `write BOOTSTRAP URL VERSION` or `read BOOTSTRAP URL COUNT`, and is
answered with one line. Each uses new clients, so that no key or schema comes from a cache.
"""

import json
import sys
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.rule_registry import RuleRegistry
from confluent_kafka.schema_registry.rules.encryption.encrypt_executor import (
    FieldEncryptionExecutor,
)
from confluent_kafka.schema_registry.rules.encryption.localkms.local_driver import (
    LocalKmsDriver,
)
from confluent_kafka.serialization import MessageField, SerializationContext

CONTEXT = SerializationContext("people", MessageField.VALUE)


def options() -> dict[str, Any]:
    rules = RuleRegistry()
    rules.register_executor(FieldEncryptionExecutor())
    return {"rule_conf": {"secret": "the local key"}, "rule_registry": rules}


def write(bootstrap: str, registry: Any, version: int) -> str:
    """The schema has neither the rule nor the tag. The registry adds both."""
    fields: list[Any] = [{"name": "ssn", "type": "string"}]
    fields += [{"name": f"more{it}", "type": "int", "default": 0} for it in range(1, version)]
    text = json.dumps({"type": "record", "name": "Person", "fields": fields})
    registry.register_schema("people-value", Schema(text, "AVRO"))
    # This client runs only the rules of a version that it has fetched.
    settings = {"auto.register.schemas": False, "use.latest.version": True}
    serializer = AvroSerializer(registry, text, conf=settings, **options())
    producer = Producer({"bootstrap.servers": bootstrap})
    producer.produce("people", serializer({"ssn": f"clear-{version}"}, CONTEXT), partition=0)
    assert producer.flush(60) == 0
    return "written"


def read(bootstrap: str, registry: Any, count: int) -> str:
    deserializer = AvroDeserializer(registry, **options())
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "readers"})
    consumer.assign([TopicPartition("people", 0, 0)])
    stored: list[Any] = [it.value() for it in consumer.consume(count, 60)]
    consumer.close()
    assert not any(b"clear" in it for it in stored), stored
    records: list[Any] = [deserializer(it, CONTEXT) for it in stored]
    return " ".join(it["ssn"] for it in records)


LocalKmsDriver.register()
for line in sys.stdin:
    verb, servers, url, number = line.split()
    action = {"write": write, "read": read}[verb]
    print(action(servers, SchemaRegistryClient({"url": url}), int(number)), flush=True)
