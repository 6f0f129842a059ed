"""Kafka's protocol, from the message definitions in its client's jar.

Requests are encoded before the clock starts, and most responses are decoded after it stops. So both
brokers get the same requests, and Python adds little to the elapsed time.
"""

import functools
import json
import re
import socket
import zipfile
from collections.abc import Iterable
from typing import Any, NamedTuple

from .java import kafka_lib

type Struct = dict[str, Any]

# Only flexible versions are implemented, and SaslHandshake, which has none.
VERSIONS = {
    "AlterUserScramCredentials": 0, "ConsumerGroupHeartbeat": 1, "CreateAcls": 3, "CreateTopics": 7,
    "DeleteAcls": 3, "DeleteTopics": 5, "DescribeAcls": 3, "DescribeConfigs": 4, "Fetch": 12,
    "FindCoordinator": 3, "IncrementalAlterConfigs": 1, "ListOffsets": 9, "Metadata": 12,
    "OffsetCommit": 9, "OffsetFetch": 7, "Produce": 11, "SaslAuthenticate": 2, "SaslHandshake": 1,
    "ShareAcknowledge": 1, "ShareFetch": 1, "ShareGroupHeartbeat": 1, "StreamsGroupHeartbeat": 0,
}  # fmt: skip
WIDTHS = {"bool": 1, "int8": 1, "int16": 2, "uint16": 2, "int32": 4, "int64": 8, "uuid": 16}
BLOBS = ("string", "bytes", "records")


class ResponseError(Exception):
    """A response has an error code."""


class Field(NamedTuple):
    name: str
    kind: str
    is_nullable: bool
    default: Any
    fields: list[Field]


@functools.cache
def definition(api: str, direction: str) -> tuple[int, Field]:
    with zipfile.ZipFile(next(kafka_lib().glob("kafka-clients-*.jar"))) as jar:
        text = jar.read(f"common/message/{api}{direction}.json").decode()
    message = json.loads(re.sub(r"(?m)^\s*//.*", "", text))
    common = {it["name"]: it["fields"] for it in message.get("commonStructs", [])}

    def covers(versions: str) -> bool:
        numbers = [int(it) for it in re.findall(r"\d+", versions)] + [999] * ("+" in versions)
        return bool(numbers) and numbers[0] <= VERSIONS[api] <= numbers[-1]

    def field(spec: Struct) -> Field:
        kind, default = spec["type"], str(spec.get("default", "0")).lower()
        inner = spec.get("fields") or common.get(kind.removeprefix("[]"), [])
        is_nullable = covers(spec.get("nullableVersions", ""))
        value: Any = None if is_nullable else ""
        if kind in WIDTHS:
            value = default == "true" if kind == "bool" else int(default, 0)
        fields = [field(it) for it in inner if covers(it["versions"]) and "tag" not in it]
        return Field(spec["name"], kind, is_nullable, value, fields)

    return message["apiKey"], field(message | {"type": "struct"})


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(field: Field, kind: str, value: Any) -> bytes:
    if kind in WIDTHS:
        return int(value).to_bytes(WIDTHS[kind], signed=True)
    if kind in BLOBS or kind.startswith("[]"):
        if value is None:
            return b"\0"
        if kind in BLOBS:
            data = value.encode() if isinstance(value, str) else value
            return varint(len(data) + 1) + data
        return varint(len(value) + 1) + b"".join(encode(field, kind[2:], it) for it in value)
    if value is None:
        return b"\xff"
    if unknown := value.keys() - {it.name for it in field.fields}:
        raise KeyError(f"{field.name} has no field {unknown}")
    body = b"".join(encode(it, it.kind, value.get(it.name, it.default)) for it in field.fields)
    return b"\1" * (field.is_nullable and kind == field.kind) + body + b"\0"


class Reader:
    def __init__(self, data: bytes) -> None:
        self.data = memoryview(data)
        self.at = 0

    def take(self, count: int) -> memoryview:
        self.at += count
        return self.data[self.at - count : self.at]

    def varint(self) -> int:
        byte = self.take(1)[0]
        return byte if byte < 128 else byte & 127 | self.varint() << 7

    def value(self, field: Field, kind: str) -> Any:
        if kind in WIDTHS:
            return int.from_bytes(self.take(WIDTHS[kind]), signed=True)
        if kind in BLOBS or kind.startswith("[]"):
            if (count := self.varint() - 1) < 0:
                return None
            if kind in BLOBS:
                return str(self.take(count), "utf-8") if kind == "string" else self.take(count)
            return [self.value(field, kind[2:]) for _ in range(count)]
        if field.is_nullable and kind == field.kind and self.take(1)[0] == 255:
            return None
        struct = {it.name: self.value(it, it.kind) for it in field.fields}
        for _ in range(self.varint()):
            self.varint()
            self.take(self.varint())
        if struct.get("ErrorCode") or struct.get("AcknowledgeErrorCode"):
            raise ResponseError(f"{field.name}: {struct}"[:400])
        return struct


def frame(api: str, body: bytes) -> bytes:
    head = definition(api, "Request")[0].to_bytes(2) + VERSIONS[api].to_bytes(2)
    head += b"\0\0\0\0\0\x05bench"
    return (len(head) + len(body)).to_bytes(4) + head + body


def request(api: str, **fields: Any) -> bytes:
    """Fields that are left out have their defaults."""
    return frame(api, b"\0" + encode(definition(api, "Request")[1], "struct", fields))


def decode(api: str, response: bytes) -> Struct:
    """Fails if any part of the response has an error code."""
    reader = Reader(response)
    reader.take(5)
    return reader.value(definition(api, "Response")[1], "struct")


class Connection:
    def __init__(self, stream: socket.socket) -> None:
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.stream = stream
        self.responses = stream.makefile("rb")

    def close(self) -> None:
        self.responses.close()
        self.stream.close()

    def send(self, message: bytes) -> None:
        self.stream.sendall(message)

    def receive(self) -> bytes:
        if not (size := self.responses.read(4)):
            raise ConnectionError("the broker closed the connection")
        return self.responses.read(int.from_bytes(size))

    def call(self, api: str, **fields: Any) -> Struct:
        self.send(request(api, **fields))
        return decode(api, self.receive())

    def exchange(self, requests: Iterable[bytes], in_flight: int = 1) -> list[bytes]:
        """Returns a response for each request. Equal responses share their memory."""
        responses: list[bytes] = []
        distinct: dict[bytes, bytes] = {}

        def receive() -> None:
            response = self.receive()
            responses.append(distinct.setdefault(response, response))

        sent = 0
        for sent, message in enumerate(requests, 1):
            self.send(message)
            if sent >= in_flight:
                receive()
        while len(responses) < sent:
            receive()
        return responses
