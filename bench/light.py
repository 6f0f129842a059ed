#!/usr/bin/env python3
"""Sends 20 small records per second with acks=all, to partition 0 of the topic `light`.

    light.py LEADER_HOST:PORT SECONDS

Prints each request's start time and latency in ms. The connections take turns, so that requests do
not wait for each other. Unlike `millrace bench run`, it starts at once beside a bulk load.
"""

import socket
import struct
import sys
import time
from concurrent.futures import ThreadPoolExecutor

RATE = 20
CONNECTIONS = 60
PARTITION = struct.pack(">ih5sii", 1, 5, b"light", 1, 0)


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def produce_request():
    """Version 7, with a value of 50 bytes. A varint holds twice its number."""
    now_ms = int(time.time() * 1000)
    record = bytes([2 * 56, 0, 0, 0, 1, 2 * 50]) + bytes(51)
    checked = struct.pack(">hiqqqhii", 0, 0, now_ms, now_ms, -1, -1, -1, 1) + record
    batch = struct.pack(">qiibI", 0, 9 + len(checked), -1, 2, crc32c(checked)) + checked
    head = struct.pack(">hhihhhi", 0, 7, 0, -1, -1, -1, 30_000) + PARTITION
    body = head + struct.pack(">i", len(batch)) + batch
    return struct.pack(">i", len(body)) + body


def main():
    host, port = sys.argv[1].split(":")
    count, request, began = int(sys.argv[2]) * RATE, produce_request(), time.time()

    def produce(first):
        lines = []
        with socket.create_connection((host, int(port)), 120) as link, link.makefile("rb") as reader:
            for number in range(first, count, CONNECTIONS):
                time.sleep(max(0, began + number / RATE - time.time()))
                start = time.time()
                link.sendall(request)
                response = reader.read(struct.unpack(">i", reader.read(4))[0])
                lines.append(f"{start:.3f}\t{1000 * (time.time() - start):.3f}\n")
                if error := struct.unpack_from(">h", response, 4 + len(PARTITION))[0]:
                    sys.exit(f"a light request has failed with error {error}")
        return "".join(lines)

    with ThreadPoolExecutor(CONNECTIONS) as pool:
        sys.stdout.writelines(pool.map(produce, range(min(count, CONNECTIONS))))


main()
