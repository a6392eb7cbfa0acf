"""Seeded `.proto` files, and what protoc and Confluent's Java client make of a text."""

import re
from importlib.resources import files

from google.protobuf import descriptor_pb2, descriptor_pool
from grpc_tools import protoc

from test_protobuf_schemas import KEYS, SCALARS

WELL_KNOWN = {"timestamp": "Timestamp", "duration": "Duration", "wrappers": "Int64Value"}


class Files:
    """`texts` has each file after those that it imports, which `imports` names."""

    def __init__(self, rng, prefix):
        self.rng, self.names = rng, 0
        self.texts, self.imports, self.messages = {}, {}, {}
        self.types = [f".google.protobuf.{name}" for name in WELL_KNOWN.values()]
        for name in ("base", "parts", "main"):
            self.file(f"{prefix}/{name}.proto", f"shop.{name}", is_last=name == "main")

    def file(self, path, package, is_last):
        # The values that the records get need open enums.
        self.is_proto3 = not is_last or self.rng.random() < 0.7
        self.imports[path] = list(self.texts)
        self.messages[path] = self.written = []
        imports = [*self.texts, *(f"google/protobuf/{name}.proto" for name in WELL_KNOWN)]
        lines = [f'syntax = "proto{2 + self.is_proto3}";', f"package {package};"]
        lines += [f'import "{name}";' for name in imports]
        lines += [self.message(package, 0 if is_last else 1) for _ in range(1 + 2 * is_last)]
        self.texts[path] = "\n".join(lines)

    def name(self, prefix):
        self.names += 1
        return f"{prefix}{self.names}"

    def type(self):
        return self.rng.choice(self.rng.choice([SCALARS, self.types]))

    def field(self, declaration):
        return f"{declaration} {self.name('field_')} = {self.names};"

    def enum(self, scope):
        name = self.name("E")
        self.types.append(f".{scope}.{name}")
        return f"enum {name} {{ {name}_A = 0; {name}_B = 1; {name}_C = -2; }}"

    def message(self, scope, depth):
        """Maps, enums and nested messages come in any order."""
        rng, name = self.rng, self.name("M")
        full = f"{scope}.{name}"
        self.types.append(f".{full}")
        self.written.append(full)
        makers = [
            lambda: self.field(f"optional {self.type()}"),
            lambda: self.field(f"repeated {self.type()}"),
            lambda: f"oneof {self.name('one')} {{ {self.field(self.type())} }}",
            *[lambda: self.field(f"map<{rng.choice(KEYS)}, {self.type()}>")] * 2,
            *[lambda: self.field(self.type()), lambda: self.enum(full)] * self.is_proto3,
            *[lambda: self.message(full, depth + 1)] * (3 if depth < 2 else 0),
        ]
        body = [rng.choice(makers)() for _ in range(rng.randint(2, 6))]
        return f"message {name} {{\n" + "\n".join(body) + "\n}"


def compiled(texts, folder):
    """A pool of the files. protoc takes a map's entry type that is written out as any message."""
    for path, text in texts.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(re.sub(r"option map_entry\b", "option deprecated", text))
    paths = [f"-I{folder}", f"-I{files('grpc_tools') / '_proto'}"]
    arguments = ["protoc", *paths, f"-o{folder}/set", "--include_imports", *texts]
    assert protoc.main(arguments) == 0, texts

    def restore_entries(messages):
        for message in messages:
            if message.options.deprecated:
                message.options.CopyFrom(descriptor_pb2.MessageOptions(map_entry=True))
            restore_entries(message.nested_type)

    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString((folder / "set").read_bytes()).file:
        restore_entries(file.message_type)
        pool.Add(file)
    return pool


def written_messages(text):
    """Full names by their indexes, as Java counts: only the messages that the text writes out."""
    names, counts, scopes = {}, {}, [((), re.search(r"package ([\w.]+);", text)[1])]
    for token in re.finditer(r'"[^"]*"|\bmessage\s+(\w+)\s*\{|[{}]', text):
        if token[1]:
            path, scope = scopes[-1]
            counts[path] = counts.get(path, -1) + 1
            scopes.append(((*path, counts[path]), f"{scope}.{token[1]}"))
            names[scopes[-1][0]] = scopes[-1][1]
        elif token[0] == "{":
            scopes.append(None)
        elif token[0] == "}":
            scopes.pop()
    return names


def split_indexes(payload):
    """Each index is a zigzag varint, here of one byte."""
    count = payload[0] // 2
    return tuple(byte // 2 for byte in payload[1 : 1 + count]) or (0,), payload[1 + count :]


def index_bytes(path):
    return bytes([0] if path == (0,) else [2 * number for number in (len(path), *path)])
