"""Records and batches: making, producing and fetching them."""

import itertools
import random
import struct
import subprocess
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from confluent_kafka import Producer

from .process import until
from .trial import Trial, expect
from .wire import Connection, Struct, decode, request

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
WORDS = [random.Random(it).randbytes(2 + it % 4).hex() for it in range(400)]


class Batch(NamedTuple):
    end: int
    records: int
    codec: str
    data: memoryview


def lines(count: int, size: int = 100) -> Iterator[bytes]:
    """JSON of `size` bytes that compresses as text does. It repeats after 10,000 lines."""
    chance = random.Random(size)

    def line(number: int) -> bytes:
        text = f'{{"id":{number},"text":"' + " ".join(chance.choices(WORDS, k=size // 5))
        return text.encode()[: size - 2] + b'"}'

    return itertools.islice(itertools.cycle(map(line, range(10_000))), count)


def batches(data: memoryview | None) -> Iterator[Batch]:
    """A fetch may end with a part of a batch, which is left out."""
    while data and len(data) >= 61:
        base, size, attributes, last, records = struct.unpack_from(">qi9xhi30xi", data)
        if size + 12 > len(data):
            return
        yield Batch(base + last + 1, records, CODECS[attributes & 7], data[: size + 12])
        data = data[size + 12 :]


def fetch_request(topic: str, offset: int, size: int = 2**20, level: int = 0) -> bytes:
    partition = {"FetchOffset": offset, "PartitionMaxBytes": size}
    topics = [{"Topic": topic, "Partitions": [partition]}]
    return request("Fetch", MaxWaitMs=500, MinBytes=1, IsolationLevel=level, Topics=topics)


def fetch(via: Connection, topic: str, offset: int, size: int = 2**20, level: int = 0) -> Struct:
    via.send(fetch_request(topic, offset, size, level))
    return decode("Fetch", via.receive())["Responses"][0]["Partitions"][0]


def read(via: Connection, topic: str, end: int) -> Iterator[Batch]:
    """The batches of the first partition, up to the offset `end`."""
    offset = 0

    def more() -> list[Batch]:
        return list(batches(fetch(via, topic, offset)["Records"]))

    while offset < end:
        found = more() or until(more, "records", 0)
        yield from found
        offset = found[-1].end


def producer(trial: Trial, topic: str, settings: dict[str, str | int]) -> Producer:
    client = Producer({"bootstrap.servers": trial.broker.address, "log_level": 3} | settings)
    trial.cleanup.callback(client.close)
    client.list_topics(topic, timeout=60)
    return client


def samples(trial: Trial, records: int, size: int, codec: str = "none") -> list[bytes]:
    """Eight batches as librdkafka makes them, which can be produced any number of times."""
    topic = trial.topic()
    settings: dict[str, str | int] = {"batch.num.messages": records, "linger.ms": 20_000}
    client = producer(trial, topic, settings | {"compression.type": codec})
    for line in lines(8 * records, size):
        client.produce(topic, line, partition=0)
    expect(client.flush(120), 0, "unsent records")
    found = list(read(trial.connection, topic, 8 * records))
    expect([(it.records, it.codec) for it in found], [(records, codec)] * 8, "sample batches")
    return [bytes(8) + it.data[8:] for it in found]


def produce_requests(topic: str, sample: list[bytes], count: int, width: int = 1) -> list[bytes]:
    """Each has one batch. They take turns in `width` partitions."""

    def one(index: int, batch: bytes) -> bytes:
        data = {"Name": topic, "PartitionData": [{"Index": index, "Records": batch}]}
        return request("Produce", Acks=-1, TimeoutMs=60_000, TopicData=[data])

    distinct = [one(index, it) for it in sample for index in range(width)]
    return list(itertools.islice(itertools.cycle(distinct), count))


def check_produced(responses: list[bytes]) -> None:
    for response in responses:
        decode("Produce", response)


def fill(trial: Trial, topic: str, megabytes: int, width: int = 1) -> int:
    """Writes records of 1,000 bytes in batches of 100, and returns their number."""
    requests = produce_requests(topic, samples(trial, 100, 1000), megabytes * 10, width)
    check_produced(trial.connection.exchange(requests, 5))
    return megabytes * 1000


def kcat(trial: Trial, topic: str, values: Iterable[bytes], *flags: str) -> None:
    command = ["kcat", "-P", "-b", trial.broker.address, "-t", topic, *flags]
    subprocess.run(command, input=b"\n".join(values) + b"\n", check=True)
