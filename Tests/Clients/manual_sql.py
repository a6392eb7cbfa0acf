"""python manual_sql.py QUERY: runs the manual's SQL in SQLite, on the tables in data/tables."""

import pathlib
import sqlite3
import sys

from pyiceberg.table import StaticTable

COLUMNS = ("kafka_partition", "kafka_offset", "kafka_key", "kafka_value")

if __name__ == "__main__":
    database = sqlite3.connect(":memory:")
    for folder in pathlib.Path("data/tables").resolve().glob("*-*"):
        name = folder.name.rpartition("-")[0]
        rows = StaticTable.from_metadata(str(folder)).scan(selected_fields=COLUMNS).to_arrow()
        database.execute(f"create table {name} ({', '.join(COLUMNS)})")
        places = ", ".join(f":{column}" for column in COLUMNS)
        database.executemany(f"insert into {name} values ({places})", rows.to_pylist())
    for row in database.execute(sys.argv[1]):
        print(*(cell.decode() if isinstance(cell, bytes) else cell for cell in row))
