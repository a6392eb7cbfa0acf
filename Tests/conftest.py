"""What all Python tests share."""

import os
import pathlib
import subprocess

COMMIT_SEED = pathlib.Path(__file__).resolve().parents[1] / "scripts/commit-seed"

# Set before the workers start, which inherit it: they must all collect the same tests, and some
# tests have their seed in their name.
if "CHRONIK_SEED" not in os.environ:
    os.environ["CHRONIK_SEED"] = (
        os.environ.get("COMMIT_SEED") or subprocess.check_output([COMMIT_SEED], text=True).strip()
    )
