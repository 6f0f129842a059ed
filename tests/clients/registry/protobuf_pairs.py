"""Changes generated Protobuf schemas, and lets Google's decoder judge the registry's verdicts.

Its argument is the URL of a registry. It prints each wrong verdict, and then the number of pairs.
"""

import copy
import random
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from google.protobuf import descriptor_pb2, message_factory
from google.protobuf.message import DecodeError
from grpc_tools import protoc

PAIRS = 500
SIGNED = {32: [-(2**31), -1, 1, 2**31 - 1], 64: [-(2**63), -1, 1, 2**63 - 1]}
VALUES: dict[str, list[Any]] = {
    **{f"{name}{bits}": SIGNED[bits] for name in ["int", "sint", "sfixed"] for bits in SIGNED},
    **{f"{name}{bits}": [1, 2**bits - 1] for name in ["uint", "fixed"] for bits in SIGNED},
    "bool": [False, True],
    "float": [1.5],
    "double": [0.1],
    "string": ["", "Zürich"],
    "bytes": [b"a", b"\xff"],
}
ENCODINGS = [
    ["int32", "int64", "uint32", "uint64", "bool", "E"],
    ["sint32", "sint64"],
    ["fixed32", "sfixed32"],
    ["fixed64", "sfixed64"],
    ["string", "bytes"],
    ["float", "double"],
]
TYPES = [*VALUES, "E"]


@dataclass
class Field:
    name: str
    number: int
    type: str
    label: str  # optional, required, repeated, map, or the name of a oneof
    has_default: bool = False

    def text(self, syntax: int) -> str:
        kind = f"map<string, {self.type}>" if self.label == "map" else self.type
        label = self.label if self.label in ["optional", "required", "repeated"] else ""
        if syntax == 3 and label != "repeated":
            label = ""
        default = {"bool": "true", "string": '"a"', "bytes": '"a"', "E": "A"}.get(self.type, "1")
        has_default = self.has_default and syntax == 2 and self.label == "optional"
        options = f" [default = {default}]" if has_default and self.type != "N" else ""
        return f"{label} {kind} {self.name} = {self.number}{options};"


@dataclass
class File:
    syntax: int
    messages: dict[str, list[Field]]
    symbols: dict[str, int]

    def text(self, package: str) -> str:
        text = f'syntax = "proto{self.syntax}"; package {package};'
        for name, fields in self.messages.items():
            text += f"message {name} {{"
            for oneof in ["", "one", "two"]:
                members = [it for it in fields if oneof_of(it) == oneof]
                body = " ".join(it.text(self.syntax) for it in members)
                text += f"oneof {oneof} {{ {body} }}" if oneof and members else body
            text += "}"
        begins_with_zero = self.syntax == 3 or "map<string, E>" in text
        symbols = sorted(self.symbols.items(), key=lambda it: begins_with_zero and it[1] != 0)
        return text + "enum E {" + "".join(f"{name} = {it};" for name, it in symbols) + "}"


def oneof_of(field: Field) -> str:
    return field.label if field.label in ["one", "two"] else ""


def new_field(dice: random.Random, number: int) -> Field:
    label = dice.choice(["optional"] * 4 + ["required", "repeated", "map", "one", "one", "two"])
    kind = dice.choice(TYPES + ["E"] * 3)
    return Field(f"f{number}", number, kind, label, dice.random() < 0.2)


def new_file(dice: random.Random) -> File:
    outer = [new_field(dice, it) for it in range(1, 5)]
    outer.append(Field("inner", 5, "N", dice.choice(["optional", "repeated"])))
    inner = [new_field(dice, it) for it in range(1, 3)]
    return File(dice.choice([2, 3]), {"M": outer, "N": inner}, {"Z": 0, "A": 1, "B": 2})


def change(dice: random.Random, file: File) -> None:
    fields = dice.choice(list(file.messages.values()))
    field, other = dice.sample(fields, 2)
    match dice.randrange(14):
        case 0 | 1 | 2:
            similar = next((it for it in ENCODINGS if field.type in it), TYPES)
            field.type = dice.choice(similar)
        case 3:
            field.type = dice.choice(TYPES)
        case 4 | 5:
            field.label = dice.choice(["optional", "required", "repeated", "one", "two"])
        case 6:
            field.name = "renamed"
        case 7:
            moved, swapped = (9, other.number), (other.number, field.number)
            field.number, other.number = dice.choice([moved, swapped])
        case 8:
            fields.remove(field)
        case 9:
            fields.append(new_field(dice, 9))
        case 10:
            field.has_default = not field.has_default
        case 11:
            file.syntax = 5 - file.syntax
        case _:
            file.symbols = dice.choice(
                [
                    {"Z": 0, "A": 1},
                    {"Z": 0, "A": 1, "B": 2, "C": -1},
                    {"Z": 0, "A": 1, "RENAMED": 2},
                    {"Z": 0, "A": 2, "B": 1},
                    {"B": 2, "A": 1, "Z": 0},
                ]
            )


def samples(file: File, kind: str) -> list[Any]:
    if kind == "N":
        return list(records(file, "N"))
    if kind == "E":
        # An enum of proto3 holds any number.
        return [*file.symbols.values(), *(SIGNED[32] if file.syntax == 3 else [])]
    return VALUES[kind]


def records(file: File, name: str) -> Iterator[dict[str, Any]]:
    """The emptiest record, one for each value of each field, and one for each two fields."""
    fields = file.messages[name]

    def settings(field: Field) -> list[dict[str, Any]]:
        values = samples(file, field.type)
        if field.label == "map":
            return [{field.name: {"key": it}} for it in values]
        return [{field.name: it} for it in ([values * 2] if field.label == "repeated" else values)]

    base: dict[str, Any] = {}
    for field in fields:
        if field.label == "required" and file.syntax == 2:
            base |= settings(field)[0]
    yield base
    for field in fields:
        yield from (base | it for it in settings(field))
        for other in fields:
            if not oneof_of(field) or oneof_of(field) != oneof_of(other):
                yield base | settings(field)[-1] | settings(other)[-1]


def items(message: Any, field: Any) -> tuple[Any, list[Any]]:
    """The field that describes the values, and the values."""
    value = getattr(message, field.name)
    if field.message_type and field.message_type.GetOptions().map_entry:
        return field.message_type.fields_by_name["value"], list(value.values())
    return field, list(value) if field.is_repeated else [value]


def is_same(written: Any, read: Any) -> bool:
    """A field is found by its name, or else by its number. One that is gone does not count."""
    for field in written.DESCRIPTOR.fields:
        kind = read.DESCRIPTOR
        own = kind.fields_by_name.get(field.name) or kind.fields_by_number.get(field.number)
        if own is None:
            continue
        (old, before), (new, after) = items(written, field), items(read, own)
        is_set = any(it.number == field.number for it, _ in written.ListFields())
        if own.is_repeated and not is_set:
            before = []
        if len(before) != len(after):
            return False
        if not all(is_same_value(old, new, *it) for it in zip(before, after)):
            return False
    return True


def is_same_value(old: Any, new: Any, before: Any, after: Any) -> bool:
    if old.message_type and new.message_type:
        return is_same(before, after)
    if old.enum_type and new.enum_type and before in old.enum_type.values_by_number:
        named = new.enum_type.values_by_name.get(old.enum_type.values_by_number[before].name)
        before = named.number if named else before
    if new.type == new.TYPE_STRING and isinstance(after, bytes):
        return False  # It is not UTF-8.
    before, after = (it.encode() if isinstance(it, str) else it for it in (before, after))
    return bool(before == after)


def reads_the_same(old: File, writers: dict[str, Any], readers: dict[str, Any]) -> bool:
    for name in old.messages:
        for record in records(old, name):
            written = writers[name](**record)
            try:
                read = readers[name].FromString(written.SerializeToString())
            except DecodeError:
                return False
            if not read.IsInitialized() or not is_same(written, read):
                return False
    return True


def compiled(files: list[File]) -> list[dict[str, Any]]:
    with tempfile.TemporaryDirectory() as folder:
        names = [f"{at}.proto" for at in range(len(files))]
        for at, file in enumerate(files):
            Path(folder, names[at]).write_text(file.text(f"p{at}"))
        assert not protoc.main(["", f"-I{folder}", f"-o{folder}/set", *names])
        descriptors = descriptor_pb2.FileDescriptorSet.FromString(Path(folder, "set").read_bytes())
    classes = message_factory.GetMessages(descriptors.file)
    return [{it: classes[f"p{at}.{it}"] for it in "MN"} for at in range(len(files))]


def main() -> None:
    # Confluent refuses these too, although an old record keeps its values.
    by_rule = ["was required", "missing from its oneof", "becomes repeated"]
    registry: Any = SchemaRegistryClient({"url": sys.argv[1]})
    dice = random.Random(7)
    files: list[File] = []
    for _ in range(PAIRS):
        files.append(new_file(dice))
        files.append(copy.deepcopy(files[-1]))
        change(dice, files[-1])
    classes = compiled(files)
    accepted = 0
    for at in range(0, len(files), 2):
        old, new = (Schema(it.text("p"), "PROTOBUF") for it in files[at : at + 2])
        registry.register_schema(f"s{at}", old)
        target = f"compatibility/subjects/s{at}/versions/latest?verbose=true"
        verdict = registry._rest_client.post(target, new.to_dict())
        is_safe = reads_the_same(files[at], classes[at], classes[at + 1])
        accepted += verdict["is_compatible"]
        problems = [it for it in verdict["messages"] if not any(rule in it for rule in by_rule)]
        if problems if is_safe else verdict["is_compatible"]:
            print(f"{old.schema_str}\n{new.schema_str}\nsafe: {is_safe}, but {verdict}")
    assert PAIRS / 4 < accepted < PAIRS * 3 / 4, accepted
    print(f"{PAIRS} pairs")


main()
