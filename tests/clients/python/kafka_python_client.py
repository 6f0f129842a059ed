"""kafka-python as a client: JOB produce|consume|share DUMP."""

import sys
import time

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.errors import KafkaError

import job as sheet

TIMEOUT_S = 60


def produce(job, dump):
    corpus = sheet.read_corpus(job.corpus)
    for run in job.runs:
        producer = KafkaProducer(
            bootstrap_servers=job.bootstrap,
            acks={"0": 0, "1": 1, "all": "all"}[run.acks],
            compression_type=None if run.codec == "none" else run.codec,
            enable_idempotence=run.idempotent,
            linger_ms=5,
            batch_size=100_000,
        )
        futures = []
        for index in range(run.first, run.first + run.count):
            record = next(corpus)
            futures.append((index, producer.send(
                job.topics[run.topic],
                value=record.value,
                key=record.key,
                partition=record.partition,
                timestamp_ms=record.timestamp_ms,
                headers=record.headers,
            )))
        producer.flush(TIMEOUT_S)
        for index, future in futures:
            metadata = future.get(TIMEOUT_S)
            if run.acks != "0":
                dump.acked(index, metadata.partition, metadata.offset)
        producer.close()


def consume(job, dump):
    consumer = KafkaConsumer(
        bootstrap_servers=job.bootstrap, group_id=None, enable_auto_commit=False,
        max_poll_records=2000,
    )
    consumer.assign([TopicPartition(job.topics[t], p) for t, p in job.lanes])
    consumer.seek_to_beginning()
    read(consumer, job, dump, b"b", job.lanes)
    acked = job.topics[sheet.ACKED_TOPIC]
    for phase, places in ((b"t", job.tail()), (b"m", job.middle())):
        for partition, (offset, _) in places.items():
            consumer.seek(TopicPartition(acked, partition), offset)
        wanted = {(sheet.ACKED_TOPIC, p): count for p, (_, count) in places.items()}
        read(consumer, job, dump, phase, wanted)
    partitions = [TopicPartition(acked, p) for p, _ in job.acked_lanes()]
    low, high = consumer.beginning_offsets(partitions), consumer.end_offsets(partitions)
    for partition in partitions:
        ends = low[partition], high[partition]
        dump.ends(sheet.ACKED_TOPIC, partition.partition, *ends)
    consumer.close()


def read(consumer, job, dump, phase, wanted):
    missing = sheet.Missing(phase, wanted)
    topics = {name: index for index, name in enumerate(job.topics)}
    last = time.monotonic()
    while missing.total:
        batches = consumer.poll(timeout_ms=100)
        if batches:
            last = time.monotonic()
        elif time.monotonic() - last > TIMEOUT_S:
            raise RuntimeError(f"{phase}: {missing.total} records did not come")
        for place, messages in batches.items():
            topic = topics[place.topic]
            for message in messages:
                if missing.take((topic, place.partition)):
                    dump.read(phase, topic, message.offset, sheet.Record(
                        place.partition, message.timestamp, message.key, message.value,
                        message.headers,
                    ))


def share(job, dump):
    consumer = KafkaConsumer(
        *job.topics,
        bootstrap_servers=job.bootstrap,
        group_id=job.group.id,
        isolation_level=job.group.isolation,
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        session_timeout_ms=job.group.session_timeout_ms,
        heartbeat_interval_ms=sheet.HEARTBEAT_INTERVAL_MS,
    )
    member = sheet.Member(job, dump)
    while not member.is_over():
        for place, messages in consumer.poll(timeout_ms=100).items():
            for message in messages:
                member.read(place.topic, message.offset, sheet.Record(
                    place.partition, message.timestamp, message.key, message.value,
                    message.headers,
                ))
        if offsets := member.uncommitted(consumer.assignment()):
            try:
                consumer.commit({
                    TopicPartition(topic, partition): OffsetAndMetadata(offset)
                    for topic, partition, offset in offsets
                })
                member.committed()
            except KafkaError as error:
                # A rebalance overtook it; it is tried again.
                print("kafka-python:", error, file=sys.stderr)
    consumer.close()


if __name__ == "__main__":
    out = sheet.Dump(sys.argv[3])
    task = {"produce": produce, "consume": consume, "share": share}[sys.argv[2]]
    task(sheet.Job(sys.argv[1]), out)
    out.close()
