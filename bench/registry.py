#!/usr/bin/env python3
"""Measures the schema registry of one broker with 50,000 schemas.

It reports the time from the broker's start to the first response, the memory that the registry
adds, the CPU time of each kind of lookup and of registrations right after a start, and how 1,000
clients fare that start at once. MILLRACE_BIN names the binary, and SCHEMAS another number. It needs
Linux and pgrep, and exits with 1 if a figure misses its goal.
"""

import asyncio
import contextlib
import json
import os
import resource
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

BINARY = os.environ.get("MILLRACE_BIN", "millrace")
SCHEMAS = int(os.environ.get("SCHEMAS", "50000"))
CLIENTS, LOOKUPS, ROUNDS, VERSIONS = 1_000, 1_000, 7, 10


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


def cpu_ms(pid: int) -> float:
    """Of all threads of a process, and of its worker."""
    children = subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, check=False).stdout
    # This is the clock that clock_getcpuclockid(3) gives.
    return sum(time.clock_gettime(~it << 3 | 2) for it in [pid, *map(int, children.split())]) * 1e3


def subject(number: int) -> str:
    return f"s{number // VERSIONS}-value"


def schema(number: int) -> dict[str, str]:
    """About 1 KB. The subjects take turns in the three types, and differ in one name alone."""
    owner, version = divmod(number, VERSIONS)
    names = [f"column_{it}" for it in range(20 + version)]
    if owner % 3 == 0:
        fields = [{"name": it, "type": "long", "default": 0} for it in names]
        record = {"type": "record", "name": "R", "namespace": f"t{owner}", "fields": fields}
        return {"schemaType": "AVRO", "schema": json.dumps(record, separators=(",", ":"))}
    if owner % 3 == 1:
        properties = {it: {"type": "integer"} for it in names}
        shape = {"title": f"t{owner}", "properties": properties, "additionalProperties": False}
        return {"schemaType": "JSON", "schema": json.dumps(shape, separators=(",", ":"))}
    lines = "".join(f"  int64 {name} = {at + 1};\n" for at, name in enumerate(names))
    text = f'syntax = "proto3";\npackage t{owner};\n\nmessage R {{\n{lines}}}\n'
    return {"schemaType": "PROTOBUF", "schema": text}


def respelled(number: int, sort_keys: bool = False) -> dict[str, str]:
    """With other spaces, as a client's library sends it."""
    body = schema(number)
    if body["schemaType"] == "PROTOBUF":
        return {**body, "schema": body["schema"].replace("\n  ", "\n    ")}
    return {**body, "schema": json.dumps(json.loads(body["schema"]), sort_keys=sort_keys)}


def fill() -> None:
    lines = []
    for number in range(SCHEMAS):
        place = {"subject": subject(number), "version": number % VERSIONS + 1}
        key = {"keytype": "SCHEMA", **place, "magic": 1}
        value = {**place, "id": number + 1, **schema(number), "deleted": False}
        lines.append(f"{json.dumps(key, separators=(',', ':'))}\t{json.dumps(value)}\n")
    for command, text in [
        ("topics create _schemas --partitions 1 --config cleanup.policy=compact", ""),
        ("produce _schemas --property parse.key=true", "".join(lines)),
    ]:
        arguments = [BINARY, *command.split(), "-b", KAFKA]
        subprocess.run(arguments, input=text, text=True, check=True, stdout=subprocess.DEVNULL)


def request(line: str, body: dict[str, str] | None = None) -> bytes:
    text = json.dumps(body) if body else ""
    head = f"{line} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
    head += "Confluent-Accept-Unknown-Properties: true\r\n"
    return f"{head}Content-Length: {len(text)}\r\n\r\n{text}".encode()


def registration(name: str, body: dict[str, str]) -> bytes:
    return request(f"POST /subjects/{name}/versions", body)


class Client:
    def __init__(self) -> None:
        self.socket = socket.create_connection(("127.0.0.1", PORT))
        self.responses = self.socket.makefile("rb")

    def send(self, message: bytes) -> tuple[int, bytes]:
        self.socket.sendall(message)
        status, length = int(self.responses.readline().split()[1]), 0
        while line := self.responses.readline().strip():
            if line.lower().startswith(b"content-length:"):
                length = int(line.split()[1])
        return status, self.responses.read(length)

    def value(self, message: bytes, name: str) -> object:
        status, body = self.send(message)
        assert status == 200, body
        return json.loads(body)[name]


def lookups(client: Client) -> dict[str, tuple[int, Callable[[int], bytes]]]:
    """Each kind with its status, and its request for a schema."""

    def get(path: str) -> bytes:
        return request(f"GET {path}")

    def post(number: int, body: dict[str, str]) -> bytes:
        return request(f"POST /subjects/{subject(number)}", body)

    def guid(number: int) -> object:
        return client.value(get(f"/schemas/ids/{number + 1}"), "guid")

    return {
        "by ID": (200, lambda it: get(f"/schemas/ids/{it + 1}")),
        "by ID and subject": (200, lambda it: get(f"/schemas/ids/{it + 1}?subject={subject(it)}")),
        "by GUID": (200, lambda it: get(f"/schemas/guids/{guid(it)}")),
        "of the latest version": (200, lambda it: get(f"/subjects/{subject(it)}/versions/latest")),
        "of a version": (200, lambda it: get(f"/subjects/{subject(it)}/versions/3")),
        "of an ID's versions": (200, lambda it: get(f"/schemas/ids/{it + 1}/versions")),
        "of a missing subject": (404, lambda it: get(f"/subjects/x{it}/versions/latest")),
        "of a missing ID": (404, lambda it: get(f"/schemas/ids/{it + 2 * SCHEMAS}")),
        "by the stored text": (200, lambda it: post(it, schema(it))),
        "by a text with other spaces": (200, lambda it: post(it, respelled(it))),
        "by 100 texts with other orders": (200, lambda it: post(it % 100, respelled(it % 100, True))),
        "by registering again": (200, lambda it: registration(subject(it), respelled(it))),
    }


def measure_lookups(client: Client, pid: int) -> bool:
    kinds = lookups(client)
    costs: dict[str, list[float]] = {name: [] for name in kinds}
    for first in range(0, ROUNDS * LOOKUPS, LOOKUPS):
        for name, (status, make) in kinds.items():
            messages = [make(it * 7_919 % SCHEMAS) for it in range(first, first + LOOKUPS)]
            before = cpu_ms(pid)
            assert all(client.send(it)[0] == status for it in messages), name
            costs[name].append((cpu_ms(pid) - before) * 1_000 / LOOKUPS)
    medians = {name: statistics.median(it) for name, it in costs.items()}
    for name, cost in medians.items():
        print(f"a lookup {name} takes {cost:.0f} µs of CPU ({cost / medians['by ID']:.2f})")
    return max(medians.values()) <= 2 * medians["by ID"]


def measure_registrations(client: Client, pid: int) -> bool:
    costs = []
    for first in range(0, 3 * VERSIONS, VERSIONS):
        latest = schema(first + VERSIONS - 1)
        following = {**latest, "schema": latest["schema"].replace("column_28", "column_28x")}
        if latest["schemaType"] == "JSON":
            following["schema"] = latest["schema"].replace('"integer"', '"number"')
        for what, message, is_new in [
            ("a new subject", registration(f"new{first}", schema(3 * SCHEMAS + first)), True),
            ("a new version", registration(subject(first), following), True),
            ("another subject's", registration(f"too{first}", respelled(first + 30, True)), False),
        ]:
            before = cpu_ms(pid)
            given = client.value(message, "id")
            costs.append((cpu_ms(pid) - before, what, latest["schemaType"]))
            assert isinstance(given, int) and (given > SCHEMAS if is_new else given == first + 31)
    print("the dearest registration takes {:.0f} ms of CPU ({}, {})".format(*max(costs)))
    return max(costs)[0] <= 100


async def start_client(number: int) -> bool:
    """Registers its own schema, which is known, as a serializer does for its first record."""
    reader, writer = await asyncio.open_connection("127.0.0.1", PORT)
    writer.write(registration(subject(number), respelled(number)))
    await reader.readuntil(b"\r\n\r\n")
    return b'"id":%d,' % (number + 1) in await reader.readuntil(b"}")


async def start_clients() -> int:
    numbers = (it * 7_919 % SCHEMAS for it in range(CLIENTS))
    return sum(await asyncio.gather(*map(start_client, numbers)))


def main() -> bool:
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with tempfile.TemporaryDirectory() as folder:
        with broker(folder, False):
            fill()
        with broker(folder, False) as pid:
            without = resident_mib(pid)
        started = time.perf_counter()
        with broker(folder, True) as pid:
            client = Client()
            while client.send(request(f"GET /schemas/ids/{SCHEMAS}"))[0] != 200:
                time.sleep(0.001)
            ready, memory = time.perf_counter() - started, resident_mib(pid) - without
            print(f"ready after {ready:.2f} s, with {memory:.0f} MiB more than without the registry")
            is_cheap = [measure_registrations(client, pid), measure_lookups(client, pid)]
            started = time.perf_counter()
            served = asyncio.run(start_clients())
    print(f"{served} of {CLIENTS} clients are served in {time.perf_counter() - started:.2f} s")
    return ready < SCHEMAS / 10_000 and memory < SCHEMAS / 200 and all(is_cheap) and served == CLIENTS


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
