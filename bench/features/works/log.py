"""Writing, reading and maintaining a partition."""

import random
import time

from .. import records
from ..process import cpu_s, until
from ..trial import Trial, expect, work
from ..wire import Connection, decode, request

LARGE = (500, 1000)
SMALL = (3, 300)
RECOMPRESS = "Produce {n} uncompressed batches of %s to a topic with %s"


@work("produce", 100, "Produce {n} batches of 500 KB on one connection", LARGE)
@work("produce-fsync", 100, "Produce {n} batches of 500 KB on one connection", LARGE, fsync=True)
@work("produce-small", 5000, "Produce {n} batches of three records", SMALL)
@work("produce-lz4", 100, "Produce {n} batches of 500 KB, compressed with lz4", LARGE, "lz4")
@work("produce-zstd", 100, "Produce {n} batches of 500 KB, compressed with zstd", LARGE, "zstd")
@work(
    "recompress-snappy",
    1250,
    RECOMPRESS % ("16 KB", "snappy"),
    (16, 1000),
    "none",
    "snappy",
    cpu_aim=0.85,
)
@work(
    "recompress-lz4", 1250, RECOMPRESS % ("16 KB", "lz4"), (16, 1000), "none", "lz4", cpu_aim=0.85
)
@work(
    "recompress-gzip", 250, RECOMPRESS % ("16 KB", "gzip"), (16, 1000), "none", "gzip", cpu_aim=0.85
)
@work("recompress-zstd", 30, RECOMPRESS % ("500 KB", "zstd"), LARGE, "none", "zstd", cpu_aim=0.85)
@work(
    "recompress-zstd-small",
    2200,
    RECOMPRESS % ("900 B", "zstd"),
    SMALL,
    "none",
    "zstd",
    cpu_aim=0.85,
)
@work(
    "recompress-lz4-zstd",
    200,
    "Produce {n} lz4 batches of 64 KB to a topic with zstd",
    (64, 1000),
    "lz4",
    "zstd",
    cpu_aim=0.85,
)
def produce(
    trial: Trial,
    shape: tuple[int, int],
    sent: str = "none",
    stored: str | None = None,
    via: Connection | None = None,
) -> None:
    """`shape` is the number of records in a batch, and their size."""
    topic = trial.topic(1, {"compression.type": stored or "producer"})
    requests = records.produce_requests(topic, records.samples(trial, *shape, sent), trial.n)
    with trial.measured():
        responses = (via or trial.connection).exchange(requests, 5)
    records.check_produced(responses)
    expect(trial.count(topic), trial.n * shape[0], "records")
    expect(next(records.read(trial.connection, topic, 1)).codec, stored or sent, "stored codec")


@work("fetch", 100, "Fetch {n} MB on one connection, after producing them")
def fetch(trial: Trial, via: Connection | None = None) -> None:
    topic = trial.topic()
    measure_read(trial, via or trial.connection, topic, records.fill(trial, topic, trial.n))


def measure_read(trial: Trial, via: Connection, topic: str, count: int) -> None:
    with trial.measured():
        found = sum(it.records for it in records.read(via, topic, count) if it.end <= count)
    expect(found, count, "fetched records")


TIER = """
millrace.tier.url=file://{folder}/bucket
millrace.tier.upload.ms=1000
log.retention.check.interval.ms=500
"""


@work(
    "tiered-read",
    50,
    "Fetch {n} MB that only a bucket in a directory has",
    peer=None,
    settings=TIER,
)
def tiered_read(trial: Trial) -> None:
    segment = {"segment.bytes": str(2**24), "local.retention.bytes": "0"}
    topic = trial.topic(1, segment | {"remote.storage.enable": "true"})
    count = records.fill(trial, topic, trial.n)
    # These roll the last segment. The time -4 asks for the first offset on disk.
    records.fill(trial, topic, 17)
    until(lambda: trial.offsets([topic], 1, -4)[0] >= count, "the upload")
    measure_read(trial, trial.connection, topic, count)


@work("list-offsets", 500, "Look up {n} offsets by time among 200,000 records")
def list_offsets(trial: Trial) -> None:
    topic, count = trial.topic(), trial.scaled(200_000)
    first_ms = int(time.time() * 1000) - count
    settings: dict[str, str | int] = {"batch.num.messages": 150, "queue.buffering.max.messages": 0}
    client = records.producer(trial, topic, settings | {"linger.ms": 1000})
    for offset, line in enumerate(records.lines(count)):
        client.produce(topic, line, timestamp=first_ms + offset)
    expect(client.flush(120), 0, "unsent records")
    offsets = random.Random(0).choices(range(count), k=trial.n)
    asked = [{"Name": topic, "Partitions": [{"Timestamp": first_ms + it}]} for it in offsets]
    requests = [request("ListOffsets", ReplicaId=-1, Topics=[it]) for it in asked]
    with trial.measured():
        responses = trial.connection.exchange(requests)
    found = [decode("ListOffsets", it)["Topics"][0]["Partitions"][0]["Offset"] for it in responses]
    expect(found, offsets, "offsets")


@work(
    "compact",
    200_000,
    "Compact {n} records, of which half stay",
    fsync=True,
    settings="log.cleaner.backoff.ms=500",
)
def compact(trial: Trial) -> None:
    topic, keys = trial.topic(), trial.n // 2
    keyed = (b"%d\t%b" % (at % keys, it) for at, it in enumerate(records.lines(2 * keys)))
    records.kcat(trial, topic, keyed, "-K", "\t")
    # Two records that do not fit into one small segment roll the first one.
    trial.configure(topic, "segment.bytes", str(2**20))
    trial.quiesce()
    records.kcat(trial, topic, [key + bytes(600_000) for key in (b"a\t", b"b\t")], "-K", "\t")
    trial.configure(topic, "segment.bytes", str(2**30))

    def is_compacted() -> bool:
        first = records.batches(records.fetch(trial.connection, topic, 0, 1)["Records"])
        return any(it.end > keys and it.records < it.end for it in first)

    with trial.measured():
        trial.configure(topic, "cleanup.policy", "compact")
        until(is_compacted, "compaction", 0.2)
    left = records.read(trial.connection, topic, 2 * keys + 2)
    expect(sum(it.records for it in left), keys + 2, "records after compaction")


@work("restart", 50, "Start after a kill, with {n} MB in 50 partitions", fsync=True, warms_up=False)
def restart(trial: Trial) -> None:
    topic = trial.topic(50)
    count = records.fill(trial, topic, trial.n, 50)
    trial.quiesce()
    trial.broker.process.kill()
    begun = time.perf_counter()
    trial.broker.start()
    trial.connection = trial.connect()
    until(lambda: trial.count(topic, 50) == count, "all records", 0.01)
    trial.figures = (cpu_s(trial.broker.process.pid), time.perf_counter() - begun)
