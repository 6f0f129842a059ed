#!/usr/bin/env python3
"""Measures the schema registry of one broker with 10,000 versions.

It reports the time from the broker's start to the first response, the memory that the registry
adds, the latency of look-ups by ID, and how 1,000 clients fare that start at once. MILLRACE_BIN
names the binary. It needs Linux, and exits with 1 if a figure misses its goal.
"""

import asyncio
import contextlib
import json
import os
import resource
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

BINARY = os.environ.get("MILLRACE_BIN", "millrace")
VERSIONS, CLIENTS, LOOK_UPS = 10_000, 1_000, 5_000


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


KAFKA, PORT = f"127.0.0.1:{free_port()}", free_port()


@contextlib.contextmanager
def broker(folder: str, has_registry: bool) -> Iterator[int]:
    command = [BINARY, "serve", "--data-dir", folder, "--listen", KAFKA, "--shards", "1"]
    command += ["--set", f"millrace.registry.listener=127.0.0.1:{PORT}"] * has_registry
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        try:
            assert process.stdout and any(b" ready on " in line for line in process.stdout)
            yield process.pid
        finally:
            process.terminate()


def resident_mib(pid: int) -> float:
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * resource.getpagesize() / 2**20


def schema(number: int) -> str:
    """About 1 KB."""
    fields = [{"name": f"f{number}_{it}", "type": "long", "default": 0} for it in range(20)]
    return json.dumps({"type": "record", "name": "R", "fields": fields})


def fill() -> None:
    lines = []
    for number in range(VERSIONS):
        place = {"subject": f"s{number // 10}-value", "version": number % 10 + 1}
        key = {"keytype": "SCHEMA", **place, "magic": 1}
        value = {**place, "id": number + 1, "schema": schema(number), "deleted": False}
        lines.append(f"{json.dumps(key, separators=(',', ':'))}\t{json.dumps(value)}\n")
    for command, text in [
        ("topics create _schemas --partitions 1 --config cleanup.policy=compact", ""),
        ("produce _schemas --property parse.key=true", "".join(lines)),
    ]:
        arguments = [BINARY, *command.split(), "-b", KAFKA]
        subprocess.run(arguments, input=text, text=True, check=True, stdout=subprocess.DEVNULL)


def request(line: str, body: str = "") -> bytes:
    head = f"{line} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
    return f"{head}Content-Length: {len(body)}\r\n\r\n{body}".encode()


def look_up(connection: socket.socket, number: int) -> bool:
    connection.sendall(request(f"GET /schemas/ids/{number}"))
    response = b""
    while not response.endswith(b"}"):
        response += connection.recv(65_536) or sys.exit("the registry closed the connection")
    return response.startswith(b"HTTP/1.1 200")


async def start_client(number: int) -> bool:
    """Registers its own schema, which is known, as a serializer does for its first record."""
    reader, writer = await asyncio.open_connection("127.0.0.1", PORT)
    body = json.dumps({"schema": schema(number * 10)})
    writer.write(request(f"POST /subjects/s{number}-value/versions", body))
    return (await reader.readuntil(b"}")).endswith(b'{"id":%d}' % (number * 10 + 1))


async def start_clients() -> int:
    return sum(await asyncio.gather(*map(start_client, range(CLIENTS))))


def main() -> bool:
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with tempfile.TemporaryDirectory() as folder:
        with broker(folder, False):
            fill()
        with broker(folder, False) as pid:
            without = resident_mib(pid)
        started = time.perf_counter()
        with broker(folder, True) as pid, socket.create_connection(("127.0.0.1", PORT)) as client:
            while not look_up(client, VERSIONS):
                time.sleep(0.001)
            ready, memory = time.perf_counter() - started, resident_mib(pid) - without
            times = []
            for number in range(LOOK_UPS):
                started = time.perf_counter()
                assert look_up(client, number * 7 % VERSIONS + 1)
                times.append((time.perf_counter() - started) * 1000)
            started = time.perf_counter()
            served = asyncio.run(start_clients())
            storm = time.perf_counter() - started
    median, p99 = (sorted(times)[int(LOOK_UPS * share)] for share in (0.5, 0.99))
    print(f"ready after {ready:.2f} s, with {memory:.0f} MiB more than without the registry")
    print(f"a look-up by ID takes {median:.3f} ms, and {p99:.3f} ms at p99")
    print(f"{served} of {CLIENTS} clients are served in {storm:.2f} s")
    return ready < 1 and memory < 50 and median < 1 and served == CLIENTS


sys.exit(0 if main() else 1)
