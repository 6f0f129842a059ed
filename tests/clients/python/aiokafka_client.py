"""aiokafka as a client: JOB produce|consume|share DUMP."""

import asyncio
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.errors import KafkaError

import job as sheet

TIMEOUT_S = 60


async def produce(job, dump):
    corpus = sheet.read_corpus(job.corpus)
    for run in job.runs:
        producer = AIOKafkaProducer(
            bootstrap_servers=job.bootstrap,
            acks={"0": 0, "1": 1, "all": "all"}[run.acks],
            compression_type=None if run.codec == "none" else run.codec,
            enable_idempotence=run.idempotent,
            linger_ms=5,
            max_batch_size=100_000,
        )
        await producer.start()
        futures = []
        for index in range(run.first, run.first + run.count):
            record = next(corpus)
            futures.append((index, await producer.send(
                job.topics[run.topic],
                value=record.value,
                key=record.key,
                partition=record.partition,
                timestamp_ms=record.timestamp_ms,
                headers=record.headers,
            )))
        await asyncio.wait_for(producer.flush(), TIMEOUT_S)
        for index, future in futures:
            metadata = await future
            if run.acks != "0":
                dump.acked(index, metadata.partition, metadata.offset)
        await producer.stop()


async def consume(job, dump):
    consumer = AIOKafkaConsumer(
        bootstrap_servers=job.bootstrap, group_id=None, enable_auto_commit=False,
    )
    await consumer.start()
    consumer.assign([TopicPartition(job.topics[t], p) for t, p in job.lanes])
    await consumer.seek_to_beginning()
    await read(consumer, job, dump, b"b", job.lanes)
    acked = job.topics[sheet.ACKED_TOPIC]
    for phase, places in ((b"t", job.tail()), (b"m", job.middle())):
        for partition, (offset, _) in places.items():
            consumer.seek(TopicPartition(acked, partition), offset)
        wanted = {(sheet.ACKED_TOPIC, p): count for p, (_, count) in places.items()}
        await read(consumer, job, dump, phase, wanted)
    partitions = [TopicPartition(acked, p) for p, _ in job.acked_lanes()]
    low, high = await consumer.beginning_offsets(partitions), await consumer.end_offsets(partitions)
    for partition in partitions:
        ends = low[partition], high[partition]
        dump.ends(sheet.ACKED_TOPIC, partition.partition, *ends)
    await consumer.stop()


async def read(consumer, job, dump, phase, wanted):
    missing = sheet.Missing(phase, wanted)
    topics = {name: index for index, name in enumerate(job.topics)}
    loop = asyncio.get_running_loop()
    last = loop.time()
    while missing.total:
        batches = await consumer.getmany(timeout_ms=100, max_records=2000)
        if batches:
            last = loop.time()
        elif loop.time() - last > TIMEOUT_S:
            raise RuntimeError(f"{phase}: {missing.total} records did not come")
        for place, messages in batches.items():
            topic = topics[place.topic]
            for message in messages:
                if missing.take((topic, place.partition)):
                    dump.read(phase, topic, message.offset, sheet.Record(
                        place.partition, message.timestamp, message.key, message.value,
                        message.headers,
                    ))


async def share(job, dump):
    consumer = AIOKafkaConsumer(
        *job.topics,
        bootstrap_servers=job.bootstrap,
        group_id=job.group.id,
        isolation_level=job.group.isolation,
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        session_timeout_ms=job.group.session_timeout_ms,
        heartbeat_interval_ms=sheet.HEARTBEAT_INTERVAL_MS,
    )
    await consumer.start()
    member = sheet.Member(job, dump)
    while not member.is_over():
        batches = await consumer.getmany(timeout_ms=100, max_records=500)
        for place, messages in batches.items():
            for message in messages:
                member.read(place.topic, message.offset, sheet.Record(
                    place.partition, message.timestamp, message.key, message.value,
                    message.headers,
                ))
        if offsets := member.uncommitted(consumer.assignment()):
            try:
                await consumer.commit({
                    TopicPartition(topic, partition): offset
                    for topic, partition, offset in offsets
                })
                member.committed()
            except KafkaError as error:
                # A rebalance overtook it; it is tried again.
                print("aiokafka:", error, file=sys.stderr)
    await consumer.stop()


if __name__ == "__main__":
    out = sheet.Dump(sys.argv[3])
    task = {"produce": produce, "consume": consume, "share": share}[sys.argv[2]]
    asyncio.run(task(sheet.Job(sys.argv[1]), out))
    out.close()
