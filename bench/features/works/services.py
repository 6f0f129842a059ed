"""The schema registry, the console and the metrics, which Kafka does not have."""

import http.client
import json
from contextlib import closing
from typing import Any

from bench.registry import respelled, schema, subject

from .. import records
from ..process import until
from ..trial import Trial, expect, work
from ..wire import ResponseError, decode
from .groups import commit_request, new_groups

REGISTRY = "millrace.registry.listener=127.0.0.1:{http}"
CONSOLE = "millrace.metrics.listener=127.0.0.1:{http}\nmillrace.console.records.enable=true"


class Http:
    def __init__(self, trial: Trial, ready: str) -> None:
        self.client = http.client.HTTPConnection(
            "127.0.0.1", trial.broker.ports["http"], timeout=180
        )
        trial.cleanup.enter_context(closing(self.client))
        until(lambda: trial.broker.dial("http"), "the HTTP listener").close()
        until(lambda: self.send(ready), ready)

    def send(self, path: str, body: object = None) -> bytes:
        headers = {"Content-Type": "application/json", "X-Requested-With": "benchmark"}
        data = json.dumps(body).encode() if body else None
        self.client.request("POST" if body else "GET", path, data, headers)
        response = self.client.getresponse()
        text = response.read()
        if response.status != 200:
            raise ResponseError(f"{path}: {response.status} {text[:300]!r}")
        return text

    def json(self, path: str, body: object = None) -> Any:
        return json.loads(self.send(path, body))

    def register(self, name: str, body: object) -> int:
        return self.json(f"/subjects/{name}/versions", body)["id"]


@work(
    "registry-register",
    200,
    "Register {n} schemas of three types",
    peer=None,
    settings=REGISTRY,
    fsync=True,
)
def register(trial: Trial) -> None:
    registry = Http(trial, "/subjects")
    registry.register("first", schema(0) | {"schema": '"string"'})
    schemas = [schema(it) for it in range(trial.n)]
    with trial.measured():
        ids = {registry.register(subject(at), it) for at, it in enumerate(schemas)}
    expect(len(ids), trial.n, "distinct IDs")


@work(
    "registry-lookup",
    100,
    "Look up each of {n} schemas 5 times by ID and by text",
    peer=None,
    settings=REGISTRY,
)
def lookup(trial: Trial) -> None:
    registry = Http(trial, "/subjects")
    ids = [registry.register(subject(it), schema(it)) for it in range(trial.n)]
    known = [(ids[it], subject(it), respelled(it)) for it in range(trial.n)]
    with trial.measured():
        for number, name, body in known * 5:
            expect(b"column_19" in registry.send(f"/schemas/ids/{number}"), True, "the schema")
            expect(registry.json(f"/subjects/{name}", body)["id"], number, "the ID")


VIEWS = [
    "/console/topics",
    "/console/groups",
    "/console/group?name={}",
    "/console/partitions?name={}",
]


@work(
    "console-views",
    100,
    "Open 4 views 200 times, with {n} topics and groups",
    VIEWS,
    peer=None,
    settings=CONSOLE,
)
@work(
    "metrics",
    100,
    "Scrape 200 times, with {n} topics and groups",
    ["/metrics"],
    peer=None,
    settings=CONSOLE,
)
def views(trial: Trial, paths: list[str]) -> None:
    topics = trial.create(trial.n, 1, {})
    commits = [commit_request(*it, 1, 0) for it in zip(new_groups(trial, trial.n), topics)]
    for response in trial.connection.exchange(commits, 5):
        decode("OffsetCommit", response)
    console = Http(trial, "/console/overview")
    paths = [it.format(topics[0]) for it in paths]

    def have_rows() -> bool:
        pages = map(console.send, paths)
        return all(b'"rows":[{' in it or f'topic="{trial.name}'.encode() in it for it in pages)

    until(have_rows, "the views")
    with trial.measured():
        for _ in range(trial.scaled(200)):
            expect(have_rows(), True, "each view has rows")


@work("console-search", 50, "Search {n} MB for a text in the console", peer=None, settings=CONSOLE)
def search(trial: Trial) -> None:
    topic = trial.topic()
    end = records.fill(trial, topic, trial.n) + 1
    records.kcat(trial, topic, [b"a needle"])
    console = Http(trial, f"/console/records?name={topic}&ranges=0:0:1")
    offset = matches = 0
    with trial.measured():
        while offset < end:
            found = console.json(
                f"/console/records?name={topic}&ranges=0:{offset}:{end}&text=needle"
            )
            expect(found["reached"][0]["problem"], None, "the search's problem")
            offset = found["reached"][0]["from"]
            matches += len(found["records"])
    expect(matches, 1, "matches")
