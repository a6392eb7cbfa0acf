"""How much work a test does: little in the gates, and more in `make test-long`."""

import os


def sized(small, *, full):
    return full if os.environ.get("TEST_SIZE") == "full" else small
