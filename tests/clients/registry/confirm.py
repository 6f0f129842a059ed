"""Answers each Avro record of "orders" with one in "confirmations", until it is killed.

Its arguments are the bootstrap servers and the URL of the registry.
"""

import json
import sys
from typing import Any

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

FIELDS = [{"name": "order", "type": "long"}, {"name": "year", "type": "int"}]
CONFIRMATION = json.dumps({"type": "record", "name": "Confirmation", "fields": FIELDS})


def main(bootstrap: str, url: str) -> None:
    registry = SchemaRegistryClient({"url": url})
    read: Any = AvroDeserializer(registry)
    write: Any = AvroSerializer(registry, CONFIRMATION)
    servers: dict[str, Any] = {"bootstrap.servers": bootstrap}
    producer = Producer(servers)
    consumer = Consumer(servers | {"group.id": "confirm", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    while True:
        producer.poll(0)
        record = consumer.poll(0.1)
        if record is None or record.error():
            continue
        order = read(record.value(), SerializationContext("orders", MessageField.VALUE))
        reply = {"order": order["id"], "year": order["at"].year}
        context = SerializationContext("confirmations", MessageField.VALUE)
        producer.produce("confirmations", write(reply, context))


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2])
