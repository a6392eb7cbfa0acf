"""python table_readers.py READER ARGUMENT...: writes the rows that a reader finds, pickled.

It runs in the environment of `scripts/setup --table-readers`.
"""

import pickle
import sys


def clickhouse(sql):
    import chdb

    return chdb.query(sql, "ArrowTable").to_pylist()


def polars(metadata_url):
    import polars

    return polars.scan_iceberg(metadata_url).collect().to_dicts()


def duckdb(sql, *paths):
    import duckdb

    # It must not fetch an extension.
    connection = duckdb.connect(config={"autoinstall_known_extensions": False})
    return connection.execute(sql, [list(paths)]).to_arrow_table().to_pylist()


if __name__ == "__main__":
    reader = {"clickhouse": clickhouse, "polars": polars, "duckdb": duckdb}[sys.argv[1]]
    pickle.dump(reader(*sys.argv[2:]), sys.stdout.buffer)
