"""The librdkafka half of Backlog.java, which describes the records.

Arguments: BOOTSTRAP TOPIC PARTITIONS PRODUCERS RECORD_BYTES. It sends until its input ends. Its
lines are `expired ID INDEX`, `failed ID ERROR`, `closed ID ERROR`, and finally `sent ID COUNT`.
"""

import os
import random
import struct
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from confluent_kafka import KafkaError, Producer

# Each queue is refilled to this size. At the default limit of 1 GiB, they would not fit in memory.
QUEUE_BYTES = 100_000_000


def report(kind, producer_id, detail):
    os.write(sys.stdout.fileno(), f"{kind} {producer_id} {detail}\n".encode())


def note_delivery(producer_id, index, error, _):
    if error is None:
        return
    if error.code() == KafkaError._MSG_TIMED_OUT:
        report("expired", producer_id, index)
    else:
        report("failed", producer_id, error)


def main():
    bootstrap, topic = sys.argv[1:3]
    partitions, producers, record_bytes = map(int, sys.argv[3:])
    noise = random.Random(0).randbytes(record_bytes - 8)
    is_over = threading.Event()

    def produce(producer_id):
        on_error = partial(report, "closed", producer_id)
        producer = Producer({"bootstrap.servers": bootstrap, "error_cb": on_error})
        sent = 0
        while not is_over.is_set():
            if len(producer) * record_bytes >= QUEUE_BYTES:
                producer.poll(0.1)
                continue
            number, partition = divmod(sent, partitions)
            value = struct.pack(">ii", producer_id, number) + noise
            on_delivery = partial(note_delivery, producer_id, sent)
            producer.produce(topic, value, partition=partition, on_delivery=on_delivery)
            sent += 1
        producer.flush()
        report("sent", producer_id, sent)

    with ThreadPoolExecutor(producers) as pool:
        runs = [pool.submit(produce, producer_id) for producer_id in range(1, producers, 2)]
        sys.stdin.read()
        is_over.set()
        for run in runs:
            run.result()


main()
