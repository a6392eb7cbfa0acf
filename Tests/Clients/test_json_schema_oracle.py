"""Our JSON Schema against the library jsonschema, on seeded schemas and documents."""

import base64
import copy
import json
import random

import pytest
from jsonschema import Draft7Validator, Draft202012Validator

from schema_probe import ask, schema
from sizes import sized

SEEDS = range(sized(50, full=300))
TYPES = ["null", "boolean", "object", "array", "string", "number", "integer"]
NAMES = ["a", "b", "ab"]


def document(rng, depth=0):
    kind = rng.randrange(4 if depth < 2 else 2)
    if kind < 2:
        return rng.choice([None, True, 0, 1, 2, 2.5, 4, -1, "", "a", "ab", "bbb"])
    if kind == 2:
        return [document(rng, depth + 1) for _ in range(rng.randrange(4))]
    return {name: document(rng, depth + 1) for name in rng.sample([*NAMES, "c"], rng.randrange(4))}


class Generator:
    def __init__(self, seed, library, left_out=()):
        self.rng = random.Random(seed)
        self.library = library
        self.left_out = left_out
        self.objects = []

    def schema(self, depth, may_recurse=False):
        if depth > 2 or self.rng.random() < 0.15:
            leaves = [True, False, {"type": self.rng.choice(TYPES)}]
            return self.rng.choice(leaves + [{"$ref": "#"}] * may_recurse)
        made = {}
        for _ in range(self.rng.randint(1, 3)):
            made |= self.keyword(depth)
        self.objects.append(made)
        return made

    def keyword(self, depth):
        rng = self.rng

        def same():
            return self.schema(depth + 1)

        def inner():
            return self.schema(depth + 1, may_recurse=True)

        counts = [
            f"{end}{of}" for end in ("min", "max") for of in ("Length", "Items", "Properties")
        ]
        bounds = ["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum"]
        makers = {
            "type": lambda: rng.sample(TYPES, rng.randint(1, 4)),
            "enum": lambda: [document(rng, 1) for _ in range(3)],
            rng.choice(counts): lambda: rng.randrange(3),
            rng.choice(bounds): lambda: rng.randrange(3),
            "multipleOf": lambda: rng.choice([0.5, 1, 2]),
            "pattern": lambda: rng.choice(["^a", "b$"]),
            "uniqueItems": lambda: True,
            "required": lambda: rng.sample(NAMES, 1),
            "properties": lambda: {name: inner() for name in rng.sample(NAMES, 2)},
            "patternProperties": lambda: {rng.choice(["^a", "b$"]): inner()},
            "if": same,
        }
        makers |= dict.fromkeys(
            ["additionalProperties", "items", "contains", "propertyNames"], inner
        )
        makers |= dict.fromkeys(["allOf", "anyOf", "oneOf"], lambda: [same(), same()])
        makers["not"] = same
        if self.library is Draft7Validator:
            makers["dependencies"] = lambda: {"a": rng.choice([["b"], same()])}
        else:
            makers |= dict.fromkeys(["unevaluatedProperties", "unevaluatedItems"], inner)
            makers["prefixItems"] = lambda: [inner()]
            makers["dependentSchemas"] = lambda: {"a": same()}
        name = rng.choice([name for name in makers if name not in self.left_out])
        return {name: makers[name]()} | ({"then": same(), "else": same()} if name == "if" else {})

    def root(self):
        made = {"$schema": self.library.META_SCHEMA["$id"]} | self.keyword(0) | self.keyword(0)
        self.objects.append(made)
        return made

    def change(self):
        target = self.rng.choice(self.objects)
        names = [name for name in target if name != "$schema"]
        if self.rng.random() < 0.6:
            del target[self.rng.choice(names)]
        if self.rng.random() < 0.6:
            target |= self.keyword(1)


def ours(value):
    return schema("JSON", json.dumps(value))


@pytest.mark.parametrize("library", [Draft7Validator, Draft202012Validator])
def test_seeded_documents_are_valid_exactly_if_the_library_says_so(library):
    cases = []
    for seed in SEEDS:
        generator = Generator(seed, library)
        root = generator.root()
        cases += [(root, document(generator.rng)) for _ in range(6)]
    expected = [library(root).is_valid(value) for root, value in cases]
    assert 0.3 < sum(expected) / len(cases) < 0.8
    responses = ask([{"schema": ours(root), "json": json.dumps(value)} for root, value in cases])
    for case, response, is_valid in zip(cases, responses, expected, strict=True):
        assert response.get("kind") == (None if is_valid else "invalidData"), json.dumps(case)


@pytest.mark.parametrize("with_risks", [False, True])
def test_a_compatible_reader_allows_the_documents_that_the_writer_allows(with_risks):
    pairs = []
    for seed in SEEDS:
        # The verdict takes the branches of oneOf not to overlap; only a risk says that these do.
        generator = Generator(seed, Draft7Validator, left_out=[] if with_risks else ["oneOf"])
        new = generator.root()
        old = copy.deepcopy(new)
        generator.change()
        pairs += [(new, old), (old, new)]
    policy = "LENIENT" if with_risks else "STRICT"
    responses = ask([{"schema": ours(r), "writer": ours(w), "policy": policy} for r, w in pairs])
    compatible = [p for p, r in zip(pairs, responses, strict=True) if not r["incompatibilities"]]
    if with_risks:
        responses = ask([{"schema": ours(r), "risksOf": ours(w)} for r, w in compatible])
        compatible = [p for p, r in zip(compatible, responses, strict=True) if not r["risks"]]
    assert 0.3 < len(compatible) / len(pairs) < 0.8
    rng = random.Random(0)
    documents = [document(rng) for _ in range(60)]
    for pair in compatible:
        reader, writer = map(Draft7Validator, pair)
        for value in documents:
            assert reader.is_valid(value) or not writer.is_valid(value), json.dumps([*pair, value])


def dynamic_resources(rng):
    """Resources that lead to each other, most of which give the anchor a type of their own."""

    def resource(name):
        anchor = rng.choice(["$dynamicAnchor", "$dynamicAnchor", "$anchor"])
        return {
            "$id": f"https://example.invalid/{name}",
            "$defs": {"t": {anchor: "t", "type": rng.sample(TYPES, 4)}},
            "items": {"$dynamicRef": "#t"},
            "properties": {key: {"$ref": rng.choice(NAMES)} for key in NAMES},
        }

    return {
        "$schema": Draft202012Validator.META_SCHEMA["$id"],
        "$id": "https://example.invalid/root",
        "$defs": {name: resource(name) for name in NAMES},
        "$ref": "a",
    }


def test_dynamic_references_resolve_as_in_the_library():
    rng = random.Random(0)
    cases = []
    for _ in range(sized(100, full=200)):
        value = [document(rng, 1)]
        for _ in range(rng.randrange(4)):
            value = {rng.choice(NAMES): value}
        cases.append((dynamic_resources(rng), value))
    expected = [Draft202012Validator(root).is_valid(value) for root, value in cases]
    assert 0.3 < sum(expected) / len(cases) < 0.8
    responses = ask([{"schema": ours(root), "json": json.dumps(value)} for root, value in cases])
    for case, response, is_valid in zip(cases, responses, expected, strict=True):
        assert response.get("kind") == (None if is_valid else "invalidData"), json.dumps(case)


def test_no_value_changes_on_its_way():
    numbers = "[-0,1.10,1E+2,1e-400,9007199254740993,0.1000000000000000055511151231257827]"
    texts = ["\ufeff", "\0\x1f\x7f", "\u2028", "\U0001f600", '"1\\', "e\u0301", "\xe9"]
    text = json.dumps([texts, dict.fromkeys(texts[2:], 1), "N"]).replace('"N"', numbers)
    [encoded] = ask([{"schema": ours(True), "json": text}])
    [decoded] = ask([{"schema": ours(True), "payload": encoded["payload"]}])
    for result in (base64.b64decode(encoded["payload"]), decoded["json"]):
        digits = {"parse_int": str, "parse_float": str}
        assert json.loads(result, **digits) == json.loads(text, **digits)
