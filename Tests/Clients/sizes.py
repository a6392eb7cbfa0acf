"""How much work a test does: little in the gates, and more in `make test-long` or in its turn."""

import os
import pathlib
import sys

# Of this many consecutive values of COMMIT_SEED, one gives a file of ROTATED its full sizes.
PERIOD = 5
# The other files' full sizes take minutes, or need the speed of the release build.
ROTATED = [
    "Clients/test_memory_cap.py",
    "Clients/test_avro_oracle.py",
    "Clients/test_json_schema_oracle.py",
    "Clients/test_protobuf_schemas.py",
    "Clients/test_crash.py",
    "Clients/test_admin.py",
    "Clients/test_limits.py",
    "Clients/test_raft_grpc.py",
    "Cluster/test_schema_registry.py",
    "Cluster/test_metadata.py",
]


def is_full(file, seed, size=None):
    if size == "full":
        return True
    if size == "small" or file not in ROTATED:
        return False
    return size == "rotated" or (ROTATED.index(file) + seed) % PERIOD == 0


def sized(small, *, full):
    """All sizes of a file change together, because they often depend on each other."""
    caller = pathlib.Path(sys._getframe(1).f_code.co_filename)
    file, seed = f"{caller.parent.name}/{caller.name}", int(os.environ.get("COMMIT_SEED", 0))
    return full if is_full(file, seed, os.environ.get("TEST_SIZE")) else small
