"""The public Swift API, from the symbol graphs of the built modules: a line per declaration."""

import functools
import json
import pathlib
import subprocess
import tempfile

from broker import ROOT
from releases import SWIFT_BUILD

# Those of the library products, and those under them whose types their declarations name.
MODULES = ["Bytes", "Platform", "Raft", "RaftRuntime", "RaftTransport", "RaftTesting", "TLS"]
REQUIRES = " requires "


@functools.cache
def triple():
    return json.loads(subprocess.check_output(["swiftc", "-print-target-info"]))["target"]["triple"]


def symbol_graphs(module, modules_folder, module_maps):
    with tempfile.TemporaryDirectory() as folder:
        command = [
            "swift-symbolgraph-extract",
            *("-module-name", module, "-I", modules_folder, "-output-dir", folder),
            *("-target", triple(), "-minimum-access-level", "public"),
            "-skip-synthesized-members",
            *(word for path in module_maps for word in ("-Xcc", f"-fmodule-map-file={path}")),
        ]
        subprocess.run(command, check=True)
        return [json.loads(path.read_text()) for path in pathlib.Path(folder).glob("*.json")]


def declarations(module, graphs):
    symbols = {s["identifier"]["precise"]: s for graph in graphs for s in graph["symbols"]}
    relationships = [found for graph in graphs for found in graph["relationships"]]
    defaulted = {r["target"] for r in relationships if r["kind"] == "defaultImplementationOf"}

    def path(identifier, fallback=None):
        if identifier not in symbols:
            return fallback or identifier
        return ".".join([module, *symbols[identifier]["pathComponents"]])

    lines = set()
    for identifier, symbol in symbols.items():
        text = "".join(fragment["spelling"] for fragment in symbol["declarationFragments"])
        conditions = where(symbol.get("swiftExtension", {}).get("constraints"))
        lines.add(f"{path(identifier)}: {' '.join(text.split())}{conditions}")
    for found in relationships:
        source, target = path(found["source"]), path(found["target"], found.get("targetFallback"))
        if found["kind"] in ("conformsTo", "inheritsFrom"):
            lines.add(f"{source} is {target}{where(found.get('swiftConstraints'))}")
        elif found["kind"] == "defaultImplementationOf":
            lines.add(f"{target} has a default")
        elif found["kind"] == "requirementOf" and found["source"] not in defaulted:
            lines.add(f"{target}{REQUIRES}{source}")
    # The compiler adds this one by itself, from some version on.
    return {line for line in lines if "Swift.SendableMetatype" not in line}


def where(constraints):
    return "".join(f" [{c['lhs']} {c['kind']} {c['rhs']}]" for c in constraints or [])


def observe():
    module_maps = [
        *ROOT.glob("Sources/C/*/module.modulemap"),
        *SWIFT_BUILD.glob("C[A-Z]*.build/module.modulemap"),
    ]
    return {
        line
        for module in MODULES
        for line in declarations(
            module, symbol_graphs(module, SWIFT_BUILD / "Modules", module_maps)
        )
    }


def breaks(recorded, observed):
    """What is gone or changed; and new requirements of old protocols, which break conformances."""
    protocols = {line.split(":")[0] for line in recorded if " protocol " in line}
    gone = {line for line in recorded - observed if REQUIRES not in line}
    added = {line for line in observed - recorded if line.split(REQUIRES)[0] in protocols}
    return gone | added
