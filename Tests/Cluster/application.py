"""The supervised processes of a consume-transform-produce application."""

import time

from allowance import resume_loads
from cluster import eventually
from transformer import SLOTS, Transformer

SECONDS = 120


class Application:
    """The transformers that copy one topic to another."""

    def __init__(self, directory, library, cluster, source, sink):
        self.transformers = [
            Transformer(directory, library, cluster.bootstrap, source, sink, slot)
            for slot in range(SLOTS)
        ]

    def wait(self, condition, what):
        """Grants the load steps at growing intervals: at most 15 before the wait times out.

        One step is not enough, because a transformer may copy all of it in one transaction, or
        before the other has joined the group.
        """
        next_step, interval = 0, 0.2

        def supervised():
            nonlocal next_step, interval
            if time.monotonic() >= next_step:
                resume_loads()
                next_step, interval = time.monotonic() + interval, interval * 1.5
            for transformer in self.transformers:
                transformer.supervise()
            return condition()

        try:
            return eventually(supervised, what, SECONDS)
        except TimeoutError as error:
            for transformer in self.transformers:
                error.add_note(transformer.current.describe())
            raise

    def wait_for_commits(self, count):
        before = {one: one.count("committed") for one in self.transformers}
        # A wait for each, so that the steps of the load are far apart only without progress.
        for more in range(1, count + 1):
            self.wait(lambda n=more: all(t.count("committed") >= before[t] + n for t in before),
                      f"each transformer commits {more} more transactions")

    def hold(self, transformer):
        """Its process, once that has written records and offsets and not yet committed them."""
        self.wait(lambda: transformer.current.hold(), "a transformer holds a transaction")
        return transformer.current

    def close(self):
        for transformer in self.transformers:
            transformer.close()
