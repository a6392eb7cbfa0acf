import contextlib

import network


def pytest_configure(config):
    # Stored metadata names the loopback ports of the run that wrote it. In a network of their own
    # these tests cannot meet whoever has those ports now.
    with contextlib.suppress(network.Unavailable):
        network.enter_namespace()
