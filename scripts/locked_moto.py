"""moto's server, with a lock around the keys of its buckets.

Its listing fails with status 500 if another request deletes a key meanwhile.
"""

import threading
from collections.abc import Callable

from moto import backends
from moto.s3.models import S3Backend
from moto.server import main

LOCK = threading.RLock()


def locked(method: Callable[..., object]) -> Callable[..., object]:
    def call(*arguments: object, **keywords: object) -> object:
        with LOCK:
            return method(*arguments, **keywords)

    return call


if __name__ == "__main__":
    for name in ("list_objects", "list_objects_v2", "put_object", "delete_object"):
        setattr(S3Backend, name, locked(getattr(S3Backend, name)))
    # Otherwise it lists its own folder for each request.
    services = set(backends.list_of_moto_modules())
    backends.list_of_moto_modules = lambda: services
    main()
