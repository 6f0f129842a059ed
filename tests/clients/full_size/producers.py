"""The librdkafka half of Producers.java, which describes the records.

Arguments: BOOTSTRAP TOPIC PARTITIONS SIZES, and the settings of each producer. Each line of input
raises the number of rounds. Prints `failed` for a record, and `disconnected` for a connection.
"""

import itertools
import json
import os
import queue
import random
import struct
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Producer

NOISE = random.Random(0).randbytes(4 << 20)

# A pause after a record of this size gives it a batch of its own.
LARGE_BYTES = 100_000


class Writer:
    def __init__(self, bootstrap, producer_id, words):
        settings = dict(word.split("=") for word in words.split())
        # With its default size, one batch takes a whole round.
        settings.pop("batch.size", None)
        self.id = producer_id
        self.is_plain = settings["compression.type"] == "none"
        self.noise = 0
        self.allowances = queue.SimpleQueue()
        self.producer = Producer({
            "bootstrap.servers": bootstrap,
            "log_level": 2,
            "error_cb": lambda error: self.report("disconnected", error),
            "on_delivery": lambda error, _: self.report("failed", error),
            **settings,
        })

    def report(self, kind, error):
        if error is not None:
            os.write(sys.stdout.fileno(), f"{kind} producer {self.id}: {error}\n".encode())

    def value(self, number, size):
        start = 0 if self.noise + size > len(NOISE) else self.noise
        self.noise = start + size
        zeros = bytes(0 if self.is_plain else size // 2)
        return b"".join([struct.pack(">ii", self.id, number), NOISE[start + 8:self.noise], zeros])

    def run(self, topic, partitions, sizes):
        done = 0
        for allowed in iter(self.allowances.get, None):
            for turn in range(done, allowed):
                numbered = enumerate(sizes, turn // partitions * len(sizes))
                for value in [self.value(number, size) for number, size in numbered]:
                    self.producer.produce(topic, value, partition=(self.id + turn) % partitions)
                    if len(value) >= LARGE_BYTES:
                        time.sleep(0.01)
                # An idempotent librdkafka spins while records wait for a partition's earlier batch.
                self.producer.flush()
            done = allowed


def main():
    bootstrap, topic = sys.argv[1:3]
    partitions, sizes = map(json.loads, sys.argv[3:5])
    writers = [Writer(bootstrap, 2 * pair + 1, words) for pair, words in enumerate(sys.argv[5:])]
    with ThreadPoolExecutor(len(writers)) as pool:
        runs = [pool.submit(writer.run, topic, partitions, sizes) for writer in writers]
        for allowed in itertools.chain(map(int, sys.stdin), [None]):
            for writer in writers:
                writer.allowances.put(allowed)
        for run in runs:
            run.result()


main()
