"""Registers, writes, evolves and reads each format with Confluent's Python client.

Its arguments are the bootstrap servers and the URLs of three nodes' registries.
"""

import json
import sys
import tempfile
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import (
    ProtobufDeserializer,
    ProtobufSerializer,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, json_format, message_factory
from grpc_tools import protoc

BOOTSTRAP = sys.argv[1]
NODES: list[Any] = [SchemaRegistryClient({"url": url}) for url in sys.argv[2:]]
RECORD = {"count": 7, "home": {"city": "Zürich"}}


def avro(node: Any, count: str, more: bool) -> Any:
    home = {"type": "record", "name": "Home", "fields": [{"name": "city", "type": "string"}]}
    node.register_schema("home.avsc", Schema(json.dumps(home), "AVRO"))
    fields = [{"name": "count", "type": count}, {"name": "home", "type": "Home"}]
    fields += [{"name": "note", "type": "string", "default": ""}] * more
    text = json.dumps({"type": "record", "name": "User", "fields": fields})
    schema = Schema(text, "AVRO", [SchemaReference("Home", "home.avsc", 1)])
    return AvroSerializer(node, schema), RECORD


def json_schema(node: Any, count: str, more: bool) -> Any:
    node.register_schema("home.json", Schema('{"type":"object","required":["city"]}', "JSON"))
    properties = {"count": {"type": count.replace("int", "integer")}, "home": {"$ref": "home.json"}}
    properties |= {"note": {"type": "string"}} if more else {}
    text = json.dumps({"type": "object", "properties": properties, "additionalProperties": False})
    schema = Schema(text, "JSON", [SchemaReference("home.json", "home.json", 1)])
    return JSONSerializer(schema, node), RECORD


def user_class(count: str, more: bool) -> Any:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "home.proto").write_text('syntax = "proto3"; message Home { string city = 1; }')
        fields = f"{count.replace('int', 'int32')} count = 1; Home home = 2;"
        fields += "optional string note = 3; map<string, Home> others = 4;" * more
        text = f'syntax = "proto3"; import "home.proto"; message User {{ {fields} }}'
        (folder / "user.proto").write_text(text)
        assert not protoc.main(["", f"-I{name}", "--include_imports", f"-o{name}/set", "user.proto"])
        files = descriptor_pb2.FileDescriptorSet.FromString((folder / "set").read_bytes())
    return message_factory.GetMessages(files.file)["User"]


def protobuf(node: Any, count: str, more: bool) -> Any:
    user = user_class(count, more)
    return ProtobufSerializer(user, node), json_format.ParseDict({"home": RECORD["home"]}, user())


def check(topic: str, make: Any, deserializer: Any) -> None:
    context = SerializationContext(topic, MessageField.VALUE)
    producer = Producer({"bootstrap.servers": BOOTSTRAP})
    for node, more in zip(NODES, [False, True]):
        serializer, record = make(node, "int", more)
        producer.produce(topic, serializer(record, context), partition=0)
    assert producer.flush(60) == 0
    assert NODES[2].get_versions(f"{topic}-value") == [1, 2]
    assert NODES[2].get_latest_version(f"{topic}-value").schema.references
    try:
        serializer, record = make(NODES[2], "string", True)
        serializer(record, context)
        raise AssertionError("an incompatible change is accepted")
    except SchemaRegistryError as error:
        assert error.http_status_code == 409 and "count" in str(error), error
    consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": topic})
    consumer.assign([TopicPartition(topic, 0, 0)])
    messages = consumer.consume(2, 60)
    assert len(messages) == 2
    for message in messages:
        read = deserializer(message.value(), context)
        read = read if isinstance(read, dict) else json_format.MessageToDict(read)
        assert read["home"] == RECORD["home"], read
    consumer.close()
    print(topic)


check("AVRO", avro, AvroDeserializer(NODES[2]))
check("PROTOBUF", protobuf, ProtobufDeserializer(user_class("int", True), None, NODES[2]))
check("JSON", json_schema, JSONDeserializer(None, schema_registry_client=NODES[2]))
