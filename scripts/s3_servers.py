"""S3 servers on loopback, for the tests: moto, SeaweedFS and MinIO."""

import contextlib
import functools
import json
import os
import resource
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import botocore.config  # type: ignore[import-untyped]
import botocore.exceptions  # type: ignore[import-untyped]
import botocore.session  # type: ignore[import-untyped]

HOST = "127.0.0.1"
REGION = "us-east-1"
ACCESS_KEY = "CHRONIKTESTACCESSKEY"
SECRET_KEY = "secret/of+the-tests-0123456789abcdefghij"
START_SECONDS = 120
# The servers that `scripts/setup` does not install, and their programs.
PROGRAMS = {"seaweedfs": "weed", "minio": "minio"}
INSTALLATION = """Neither SeaweedFS (weed) nor MinIO (minio) is on the PATH. conda-forge has both:
    micromamba create -y -p "$PWD/.build/s3" -c conda-forge 'seaweedfs>=4.18'
    export PATH="$PWD/.build/s3/bin:$PATH\""""


def installed() -> str:
    """SeaweedFS or else MinIO; exits with instructions if neither is there."""
    for kind, program in PROGRAMS.items():
        if shutil.which(program):
            return kind
    sys.exit(INSTALLATION)


@functools.cache
def session() -> Any:
    """One for all clients, since each session parses the description of S3 anew."""
    return botocore.session.Session({
        "profile": (None, None, None, None),
        "config_file": (None, None, os.devnull, None),
        "credentials_file": (None, None, os.devnull, None),
    })


def client(endpoint: str, access_key: str = ACCESS_KEY, secret_key: str = SECRET_KEY) -> Any:
    """A client of AWS's that makes one attempt, and ignores the user's profiles and proxies."""
    if not endpoint.startswith(f"http://{HOST}:"):
        raise ValueError(f"{endpoint} is not on loopback")
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    config = botocore.config.Config(
        proxies={},
        retries={"total_max_attempts": 1},
        signature_version="s3v4",
        s3={"addressing_style": "path"},
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
    )
    return session().create_client(
        "s3",
        endpoint_url=endpoint,
        region_name=REGION,
        aws_access_key_id=access_key,
        aws_secret_access_key=secret_key,
        config=config,
    )


class Bucket:
    """A new bucket, and the prefix in it that nodes are given. Keys are relative to the prefix."""

    prefix = "chronik/"

    def __init__(self, endpoint: str, name: str) -> None:
        self.endpoint, self.name = endpoint, name
        self.url = f"s3://{name}/{self.prefix[:-1]}"
        self.client = client(endpoint)
        self.client.create_bucket(Bucket=name)

    def settings(self, endpoint: str | None = None) -> list[str]:
        """What a node needs beside `object.store.url`, as KEY=VALUE."""
        return [
            f"object.store.endpoint={endpoint or self.endpoint}",
            f"object.store.region={REGION}",
            "object.store.path.style=true",
            f"object.store.access.key.id={ACCESS_KEY}",
            f"object.store.secret.access.key={SECRET_KEY}",
        ]

    def options(self, endpoint: str | None = None) -> list[str]:
        """The arguments of a node that uses this bucket, directly or through a proxy."""
        settings = [f"object.store.url={self.url}", *self.settings(endpoint)]
        return [part for setting in settings for part in ("--set", setting)]

    def sizes(self, prefix: str = "") -> dict[str, int]:
        """The objects whose keys begin with `prefix`."""
        pages = self.client.get_paginator("list_objects_v2").paginate(
            Bucket=self.name, Prefix=self.prefix + prefix
        )
        return {
            entry["Key"].removeprefix(self.prefix): entry["Size"]
            for page in pages
            for entry in page.get("Contents", [])
        }

    def get(self, key: str) -> bytes:
        return bytes(self.client.get_object(Bucket=self.name, Key=self.prefix + key)["Body"].read())

    def put(self, key: str, body: bytes) -> None:
        self.client.put_object(Bucket=self.name, Key=self.prefix + key, Body=body)

    def delete(self, key: str) -> None:
        self.client.delete_object(Bucket=self.name, Key=self.prefix + key)


def seaweedfs_command(directory: Path, ports: list[int]) -> list[str]:
    identity = {
        "name": "tests",
        "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}],
        "actions": ["Admin", "Read", "Write", "List", "Tagging"],
    }
    (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
    listeners = ["s3.port", "master.port", "volume.port", "filer.port"]
    listeners += [f"{name}.grpc" for name in listeners]
    return [
        *("weed", "server", f"-dir={directory}", f"-ip={HOST}", f"-ip.bind={HOST}"),
        *("-s3", "-s3.config=s3.json", "-s3.port.iceberg=0"),
        *(f"-{name}={port}" for name, port in zip(listeners, ports, strict=True)),
        *("-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"),
        *("-master.telemetry=false", "-master.peers=none"),
        *("-master.volumeSizeLimitMB=1024", "-volume.max=1000", "-volume.preStopSeconds=0"),
    ]


def command(kind: str, directory: Path, ports: list[int]) -> list[str]:
    """The first port is the S3 endpoint's; only SeaweedFS needs the others."""
    port = ports[0]
    if kind == "moto":
        script = Path(__file__).resolve().with_name("locked_moto.py")
        return [sys.executable, str(script), str(port)]
    if kind not in PROGRAMS:
        raise ValueError(f"the S3 server is moto, seaweedfs or minio, not {kind!r}")
    if kind == "seaweedfs":
        return seaweedfs_command(directory, ports)
    return ["minio", "server", "--quiet", "--address", f"{HOST}:{port}", str(directory / "data")]


def wait_until_writable(endpoint: str, process: subprocess.Popen[bytes], log: Path) -> None:
    deadline = time.monotonic() + START_SECONDS
    probe = client(endpoint)
    while True:
        try:
            if not probe.list_buckets().get("Buckets"):
                probe.create_bucket(Bucket="probe")
            probe.put_object(Bucket="probe", Key="probe", Body=bytes(4096))
            return
        except (botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError) as error:
            if process.poll() is not None or time.monotonic() > deadline:
                output = log.read_text(errors="replace")[-4000:]
                raise RuntimeError(f"the S3 server did not start:\n{output}") from error
        time.sleep(0.05)


@contextlib.contextmanager
def running(kind: str, directory: Path, free_port: Callable[[], int]) -> Iterator[str]:
    """Runs a server with its files in `directory`, and yields its endpoint."""
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(directory),
        "TMPDIR": str(directory),
        "AWS_EC2_METADATA_DISABLED": "true",
        # Larger objects go to files, so that moto's memory stays small.
        "MOTO_S3_DEFAULT_KEY_BUFFER_SIZE": str(1 << 20),
        "MOTO_DISABLE_GLOBAL_CORS": "true",
        "WEED_MASTER_VOLUME_GROWTH_COPY_1": "1",
        "MINIO_ROOT_USER": ACCESS_KEY,
        "MINIO_ROOT_PASSWORD": SECRET_KEY,
        "MINIO_BROWSER": "off",
        "MINIO_CALLHOME_ENABLE": "off",
        "MINIO_UPDATE": "off",
    }
    ports, log = [free_port() for _ in range(8)], directory / "log"
    with open(log, "wb") as output:
        process = subprocess.Popen(
            command(kind, directory, ports),
            cwd=directory,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
        )
    try:
        # moto keeps each of those files open.
        _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.prlimit(process.pid, resource.RLIMIT_NOFILE, (most_files, most_files))
        endpoint = f"http://{HOST}:{ports[0]}"
        wait_until_writable(endpoint, process, log)
        yield endpoint
    finally:
        process.kill()
        process.wait()
        # SeaweedFS has no option for the place of these.
        for port in ports:
            for path in Path("/tmp").glob(f"seaweedfs-*-grpc-{port}.sock"):
                path.unlink()


if __name__ == "__main__":
    print(installed())
