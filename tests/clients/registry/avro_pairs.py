"""Changes generated Avro schemas, and lets fastavro judge each change that the registry accepts.

Its argument is the registry's URL. It prints how many changes were accepted, how many were
refused and breaking, and how many were refused although fastavro found no fault.

fastavro resolves the two schemas, but would then apply the writer's logical types. Java applies
the reader's, so a hook does that here. The specification's own changes of a value are allowed: a
promotion may round, bytes that become a string are text, and an enum has its default. So is a
logical type that only one side has, unless it is a decimal.
"""

import copy
import http.client
import io
import json
import math
import random
import sys
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from decimal import Decimal
from itertools import count
from typing import Any

import fastavro
from fastavro.read import LOGICAL_READERS

RANDOM = random.Random(1)
NUMBERS = count()
PLAIN = ["boolean", "int", "long", "float", "double", "bytes", "string"]
UNITS = [("int", "date"), ("int", "time-millis"), ("long", "time-micros"), ("string", "uuid")]
UNITS += [("long", f"{a}timestamp-{b}") for a in ("", "local-") for b in ("millis", "micros")]
CONVERSIONS = dict(LOGICAL_READERS)


@dataclass
class Leaf:
    stored: Any
    meaning: Any


def probe(data: Any, _writer: Any, reader: Any) -> Leaf:
    reader = reader if isinstance(reader, dict) else {"type": reader}
    if isinstance(data, (str, bytes)) and reader["type"] in ("string", "bytes"):
        data = data.encode() if isinstance(data, str) else data
        data = data.decode() if reader["type"] == "string" else data
    convert = CONVERSIONS.get(f"{reader['type']}-{reader.get('logicalType')}")
    return Leaf(data, convert(data, reader, None) if convert else None)


LOGICAL_READERS.update({f"{kind}-probe": probe for kind in [*PLAIN, "fixed"]})


def kind_of(schema: Any) -> str:
    return "union" if isinstance(schema, list) else schema["type"]


def decimal() -> dict[str, Any]:
    digits = {"precision": RANDOM.choice([6, 9, 12]), "scale": RANDOM.choice([0, 2, 4])}
    return {"logicalType": "decimal", **digits}


def generate(depth: int) -> Any:
    name = f"T{next(NUMBERS)}"
    match RANDOM.randrange(10 if depth else 6):
        case 0 | 1:
            return {"type": RANDOM.choice(PLAIN)}
        case 2:
            return dict(zip(["type", "logicalType"], RANDOM.choice(UNITS)))
        case 3:
            return {"type": "bytes", **decimal()}
        case 4:
            return {"type": "fixed", "name": name, "size": 8, **RANDOM.choice([{}, decimal()])}
        case 5:
            return {"type": "enum", "name": name, "symbols": ["OTHER", "A", "B"]}
        case 6:
            return {"type": "array", "items": generate(depth - 1)}
        case 7:
            return {"type": "map", "values": generate(depth - 1)}
        case 8:
            return union([{"type": "null"}, generate(depth - 1), generate(0)])
    return record(depth - 1)


def union(types: list[Any]) -> list[Any]:
    flat = [it for one in types for it in (one if isinstance(one, list) else [one])]
    branches = list({it.get("name", it["type"]): it for it in flat}.values())
    return RANDOM.sample(branches, len(branches))


def record(depth: int) -> dict[str, Any]:
    fields = [{"name": f"f{next(NUMBERS)}", "type": generate(depth)} for _ in range(3)]
    return {"type": "record", "name": f"T{next(NUMBERS)}", "fields": fields}


def places(holder: Any, key: Any) -> Iterator[tuple[Any, Any]]:
    """Each type from `holder[key]` on, as its holder and its key."""
    yield holder, key
    schema = holder[key]
    match kind_of(schema):
        case "union":
            yield from (it for at in range(len(schema)) for it in places(schema, at))
        case "array" | "map":
            yield from places(schema, "items" if "items" in schema else "values")
        case "record":
            yield from (it for field in schema["fields"] for it in places(field, "type"))


def change_record(schema: dict[str, Any]) -> None:
    fields, name = schema["fields"], f"f{next(NUMBERS)}"
    field = RANDOM.choice(fields)
    match RANDOM.randrange(6):
        case 0 if len(fields) > 1:
            fields.remove(field)
        case 1:
            default = RANDOM.choice([{}, {"default": 0}])
            fields.append({"name": name, "type": {"type": "int"}, **default})
        case 2:
            field.update(aliases=[field["name"]], name=field["name"] + "_")
        case 3:
            field["aliases"] = [RANDOM.choice(fields)["name"]]
        case 4:
            schema.update(aliases=RANDOM.choice([[], [schema["name"]]]), name=name)
        case _:
            RANDOM.shuffle(fields)


def change(root: dict[str, Any]) -> None:
    holder, key = RANDOM.choice(list(places([root], 0)))
    schema = holder[key]
    match kind_of(schema), RANDOM.randrange(4):
        case "record", _:
            change_record(schema)
        case "union", 0 if len(schema) > 1:
            schema.pop()
        case "enum", 0 | 1:
            schema["symbols"] = ["OTHER", *RANDOM.sample("ABC", RANDOM.randint(1, 3))]
            schema.update(RANDOM.choice([{}, {"default": "OTHER"}]))
        case "fixed" | "bytes", 0 | 1:
            schema.update(decimal())
        case "fixed", 2:
            schema.update(RANDOM.choice([{"size": 9}, {"logicalType": "other"}]))
        case "int" | "long", 0 | 1:
            schema.update(zip(["type", "logicalType"], RANDOM.choice(UNITS)))
        case _, 3 if not isinstance(holder, list):
            holder[key] = union([schema, generate(0)])
        case _:
            holder[key] = generate(0)


def value(schema: Any) -> Any:
    """A value of the underlying type, which every logical type of that could hold too."""
    match kind_of(schema):
        case "union":
            branch = RANDOM.choice(schema)
            return (branch.get("name", branch["type"]), value(branch))
        case "record":
            return {it["name"]: value(it["type"]) for it in schema["fields"]}
        case "array":
            return [value(schema["items"])]
        case "map":
            return {"key": value(schema["values"])}
        case "enum":
            return RANDOM.choice(schema["symbols"])
        case "bytes" | "fixed" if "precision" in schema:
            return RANDOM.randrange(10 ** schema["precision"]).to_bytes(8)
        case "fixed":
            return RANDOM.randbytes(8)
        case "bytes" | "string":
            text = str(uuid.UUID(int=RANDOM.getrandbits(128)))
            return text if schema["type"] == "string" else text.encode()
        case "int" | "long":
            return RANDOM.randrange(1, 1_000_000)
    return {"null": None, "boolean": True}.get(schema["type"], 1.5)


def with_leaves(root: Any, logical: str | None) -> Any:
    root = copy.deepcopy(root)
    for holder, key in places([root], 0):
        if kind_of(holder[key]) in [*PLAIN, "fixed"]:
            holder[key].pop("logicalType", None)
            holder[key].update({"logicalType": logical} if logical else {})
    return fastavro.parse_schema(root)


def is_same(old: Any, new: Any) -> bool:
    if isinstance(old, Leaf) and isinstance(new, Leaf):
        meanings = [it.meaning for it in (old, new) if it.meaning is not None]
        if len(meanings) == 2 or any(isinstance(it, Decimal) for it in meanings):
            return bool(old.meaning == new.meaning)
        one, other = (it.encode() if isinstance(it, str) else it for it in (old.stored, new.stored))
        if isinstance(one, bytes) or isinstance(other, bytes):
            return one == other
        return math.isclose(one, other, rel_tol=1e-6)
    if isinstance(old, dict) and isinstance(new, dict):
        kept = [(key.rstrip("_"), it) for key, it in new.items()]
        return all(is_same(old[key], it) for key, it in kept if key in old)
    if isinstance(old, list) and isinstance(new, list):
        return all(map(is_same, old, new))
    return bool(old == new or new == "OTHER")


def judge(old: Any) -> Callable[[Any], bool]:
    """Whether the records of `old` are read as they were written."""
    plain, probed = with_leaves(old, None), with_leaves(old, "probe")
    records = []
    for _ in range(12):
        out = io.BytesIO()
        fastavro.schemaless_writer(out, plain, value(old))
        records.append(out.getvalue())

    def read(schema: Any) -> list[Any]:
        reader = fastavro.parse_schema(copy.deepcopy(schema))
        return [fastavro.schemaless_reader(io.BytesIO(it), probed, reader) for it in records]

    written = read(old)

    def reads_the_same(new: Any) -> bool:
        try:
            return is_same(written, read(new))
        except (fastavro.read.SchemaResolutionError, ValueError, OverflowError):
            return False

    return reads_the_same


def main() -> None:
    registry = http.client.HTTPConnection(sys.argv[1].removeprefix("http://"))

    def post(path: str, schema: Any) -> Any:
        body = json.dumps({"schema": json.dumps(schema)})
        registry.request("POST", path, body, {"Content-Type": "application/json"})
        return json.load(registry.getresponse())

    verdicts = []
    for subject in range(80):
        old = record(2)
        assert "id" in (response := post(f"/subjects/s{subject}/versions", old)), response
        reads_the_same = judge(old)
        for _ in range(15):
            new = copy.deepcopy(old)
            for _ in range(RANDOM.randint(1, 2)):
                change(new)
            response = post(f"/compatibility/subjects/s{subject}/versions/1", new)
            # A change can give a union two branches of one type.
            if response.get("error_code") != 42201:
                verdict = (response["is_compatible"], reads_the_same(new))
                assert verdict != (True, False), f"accepted:\n{json.dumps(old)}\n{json.dumps(new)}"
                verdicts.append(verdict)
    print(*map(verdicts.count, [(True, True), (False, False), (False, True)]))


main()
