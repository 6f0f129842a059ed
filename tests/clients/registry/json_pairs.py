"""Changes JSON Schemas at random, and lets the package jsonschema judge the registry's verdicts.

Usage: json_pairs.py REGISTRY_URL FIRST_SEED SEEDS. It prints its counts as JSON, and fails if the
registry accepts a change that makes a record invalid, or refuses a change of annotations.
"""

import collections
import copy
import http.client
import json
import random
import sys

import jsonschema

DRAFTS = {
    4: ("http://json-schema.org/draft-04/schema#", jsonschema.Draft4Validator),
    6: ("http://json-schema.org/draft-06/schema#", jsonschema.Draft6Validator),
    7: ("http://json-schema.org/draft-07/schema#", jsonschema.Draft7Validator),
    2019: ("https://json-schema.org/draft/2019-09/schema", jsonschema.Draft201909Validator),
    2020: ("https://json-schema.org/draft/2020-12/schema", jsonschema.Draft202012Validator),
}
FORMATS = jsonschema.FormatChecker(["ipv4", "date"])

# With so few names and values, a breaking change nearly always has a record that shows it.
NAMES = ["a", "b", "ab", "title"]
PATTERNS = ["^a", "^b", "b$", "^(?!a)", "^.$"]
NUMBERS = [-1, 0, 1, 2, 2.5, 3, 4, 6]
SCALARS = [None, True, False, 2.0, "", "a", "b", "ab", "abc", "1.2.3.4", "2024-02-29", *NUMBERS]
TYPES = ["null", "boolean", "integer", "number", "string", "array", "object"]

SINGLE = ["not", "if", "then", "else", "additionalProperties", "additionalItems", "contains"]
SINGLE += ["propertyNames", "unevaluatedProperties", "unevaluatedItems"]
LISTS = ["allOf", "anyOf", "oneOf", "prefixItems"]
MAPS = ["properties", "patternProperties", "dependentSchemas"]
COUNTS = [side + unit for side in ("min", "max") for unit in ("Length", "Items", "Properties")]
FAMILIES = [
    ["type", "enum", "const", "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum"],
    ["type", "multipleOf", "minLength", "maxLength", "pattern", "format"],
    ["type", "properties", "properties", "required", "additionalProperties", "patternProperties"],
    ["properties", "patternProperties", "unevaluatedProperties", "allOf", "anyOf", "oneOf", "if"],
    ["properties", "dependencies", "dependentRequired", "dependentSchemas", "propertyNames"],
    ["properties", "required", "additionalProperties", "minProperties", "maxProperties"],
    ["type", "items", "prefixItems", "additionalItems", "minItems", "maxItems", "uniqueItems"],
    ["items", "prefixItems", "contains", "minContains", "maxContains", "unevaluatedItems", "anyOf"],
    ["type", "allOf", "anyOf", "oneOf", "not", "if", "then", "else", "$ref", "$ref"],
]


def record(dice, depth=2):
    kind = dice.randrange(5) if depth else 0
    if kind < 2:
        return dice.choice(SCALARS)
    if kind == 2:
        return [record(dice, depth - 1) for _ in range(dice.randrange(4))]
    return {it: record(dice, depth - 1) for it in dice.sample([*NAMES, "z"], dice.randrange(4))}


class Author:
    """Writes schemas that are valid in one draft. They also get the keywords of other drafts."""

    def __init__(self, dice, draft):
        self.dice = dice
        self.draft = draft

    def schema(self, depth):
        if self.draft > 4 and self.dice.random() < 0.12:
            return self.dice.random() < 0.4
        if depth <= 0:
            listed = {"enum": self.some(SCALARS)}
            return self.dice.choice([{}, listed, *[{"type": self.types()}] * 3])
        keywords = self.some(self.dice.choice(FAMILIES), 5)
        if "if" in keywords:
            keywords.append("then")
        return self.keywords(keywords, depth)

    def keywords(self, names, depth):
        schema = {it: self.value(it, depth - 1) for it in names}
        for side in ("Minimum", "Maximum"):
            if self.draft == 4 and "exclusive" + side in schema:
                schema[side.lower()] = schema["exclusive" + side]
                schema["exclusive" + side] = self.dice.random() < 0.7
        return schema

    def some(self, items, most=3):
        return self.dice.sample(items, self.dice.randint(1, most))

    def types(self):
        return self.dice.choice([self.dice.choice(TYPES), self.some(TYPES)])

    def value(self, keyword, depth):
        dice = self.dice
        if keyword.startswith(("additional", "unevaluated")) and dice.random() < 0.5:
            return False
        if keyword in SINGLE or keyword == "items" and (self.draft == 2020 or dice.random() < 0.5):
            return self.schema(depth)
        if keyword in LISTS or keyword == "items":
            return [self.schema(depth) for _ in range(dice.randint(1, 3))]
        if keyword in MAPS or keyword == "dependencies" and dice.random() < 0.5:
            keys = self.some(PATTERNS if keyword == "patternProperties" else NAMES, 2)
            return {it: self.schema(depth) for it in keys}
        if keyword in COUNTS or keyword.endswith("Contains"):
            return dice.randrange(4)
        return {
            "type": self.types,
            "enum": lambda: self.some(["a", "b", 1, 2.5, None]) + self.some([[1], {"a": 1}, 0], 1),
            "const": lambda: record(dice, 1),
            "multipleOf": lambda: dice.choice([0.5, 1, 2, 3, 4]),
            "pattern": lambda: dice.choice(PATTERNS),
            "format": lambda: dice.choice(["ipv4", "date", "colour"]),
            "required": lambda: self.some(NAMES, 2),
            "uniqueItems": lambda: dice.random() < 0.8,
            "dependencies": lambda: {dice.choice(NAMES): self.some(NAMES, 2)},
            "dependentRequired": lambda: {dice.choice(NAMES): self.some(NAMES, 2)},
            "$ref": lambda: "#/definitions/" + dice.choice("xy"),
        }.get(keyword, lambda: dice.choice(NUMBERS))()

    def document(self):
        # The definitions lead back to the root only through a property or an item.
        nested = self.dice.choice([{"properties": {"a": {"$ref": "#"}}}, {"items": {"$ref": "#"}}])
        definitions = {"x": self.schema(1), "y": {"allOf": [nested, self.schema(0)]}}
        root = self.schema(self.dice.randint(1, 3))
        root = root if isinstance(root, dict) else {}
        return json.loads(json.dumps({**root, "definitions": definitions}))

    def change(self, document):
        dice = self.dice
        document = copy.deepcopy(document)
        nodes = list(subschemas({**document, "definitions": {}}))[1:]
        is_referring = any("$ref" in it for it in [document, *nodes])
        node = dice.choice(list(subschemas(document)) if is_referring else [document, *nodes])
        keywords = [it for it in node if it != "definitions"]
        keyword = dice.choice(keywords) if keywords else None
        own = node.get(keyword)
        action = dice.randrange(5) if keyword else 0
        if action == 0:
            related = [it for it in FAMILIES if keyword in it] or FAMILIES
            node.update(self.keywords([dice.choice(dice.choice(related))], 2))
        elif action == 1:
            del node[keyword]
        elif action == 2 and keyword in LISTS:
            own.insert(dice.randint(0, len(own)), self.schema(1))
        elif action == 2 and keyword in MAPS:
            own.update(self.value(keyword, 1))
        elif action == 3 and keyword in LISTS:
            node[dice.choice(LISTS)] = dice.sample(node.pop(keyword), len(own))
        elif action == 3:
            node.setdefault(dice.choice(LISTS[:3]), []).append({keyword: node.pop(keyword)})
        else:
            node.update(self.keywords([keyword], 2))
        return json.loads(json.dumps(document))


def subschemas(schema):
    if not isinstance(schema, dict):
        return
    yield schema
    for keyword, value in schema.items():
        if keyword in [*MAPS, "definitions", "dependencies"]:
            children = value.values()
        elif keyword in [*SINGLE, *LISTS, "items"]:
            children = value if isinstance(value, list) else [value]
        else:
            children = []
        for child in children:
            yield from subschemas(child)


def annotated(document, dice):
    document = copy.deepcopy(document)
    for node in list(subschemas(document)):
        node[dice.choice(["title", "description", "$comment", "default", "x-note"])] = "changed"
    return document


def judge(document, draft):
    """The schema with its draft, and its validator. None if that would misjudge records."""
    url, validator = DRAFTS[draft]
    nodes = list(subschemas(document))
    definitions = [it for own in document["definitions"].values() for it in subschemas(own)]
    back = [it["$ref"] for it in definitions if "$ref" in it]
    if any(it != "#" for it in back) or not nested_only(document):
        return None
    # The package applies later rules to these in draft 2019-09, or fails on them.
    if draft == 2019 and any(it.startswith("unevaluated") for node in nodes for it in node):
        if any({"contains", "additionalProperties", "items"} & node.keys() for node in nodes):
            return None
        if sum("unevaluatedProperties" in node for node in nodes) > 1:
            return None
    if any(isinstance(node.get("items"), bool) and "additionalItems" in node for node in nodes):
        return None
    schema = {**document, "$schema": url}
    if not validator(validator.META_SCHEMA).is_valid(schema):
        return None
    return schema, validator(schema, format_checker=FORMATS if draft <= 7 else None)


def nested_only(document):
    """Whether each reference to the root is that of a property or an item."""
    nodes = list(subschemas(document))
    nested = [it.get("items") for it in nodes] + [it.get("properties", {}).get("a") for it in nodes]
    return all(any(it is own for own in nested) for it in nodes if it.get("$ref") == "#")


class Registry:
    def __init__(self, url):
        self.connection = http.client.HTTPConnection(url.removeprefix("http://"))
        self.subjects = {}

    def post(self, target, schema):
        body = json.dumps({"schemaType": "JSON", "schema": json.dumps(schema)})
        self.connection.request("POST", target, body, {"Content-Type": "application/json"})
        response = self.connection.getresponse()
        body = json.load(response)
        assert response.status == 200, (body, schema)
        return body

    def accepts(self, old, new):
        text = json.dumps(old)
        if text not in self.subjects:
            self.subjects[text] = f"s{len(self.subjects)}"
            self.post(f"/subjects/{self.subjects[text]}/versions", old)
        target = f"/compatibility/subjects/{self.subjects[text]}/versions/latest"
        return self.post(target, new)["is_compatible"]


def try_seed(registry, seed, counts):
    dice = random.Random(seed)
    draft = dice.choice([*DRAFTS, 2020])
    author = Author(dice, draft)
    document = author.document()
    if not (judged := judge(document, draft)):
        return
    old, validator = judged
    records = [*SCALARS, *(record(dice) for _ in range(100))]
    records = [it for it in records if validator.is_valid(it)]
    assert registry.accepts(old, annotated(old, dice)), f"seed {seed}: annotations in {old}"
    for _ in range(8):
        new_draft = draft if dice.random() < 0.8 else dice.choice(list(DRAFTS))
        changed = author.change(document)
        changed = author.change(changed) if dice.random() < 0.3 else changed
        if not (judged := judge(changed, new_draft)):
            continue
        new, validator = judged
        lost = next(([it] for it in records if not validator.is_valid(it)), None)
        is_accepted = registry.accepts(old, new)
        assert not (lost and is_accepted), f"seed {seed}: {json.dumps([old, new, lost[0]])}"
        counts["breaking" if lost else "accepted" if is_accepted else "unproven"] += 1


def main():
    registry = Registry(sys.argv[1])
    counts = collections.Counter()
    first = int(sys.argv[2])
    for seed in range(first, first + int(sys.argv[3])):
        try_seed(registry, seed, counts)
    print(json.dumps(counts))


if __name__ == "__main__":
    main()
