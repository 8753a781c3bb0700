"""Keeps a SQL table in step with the change feed, exactly once: python mirror.py GATEWAY_URL DATABASE"""

import json
import sqlite3
import sys
import time

from synod import Client, SynodError

client = Client(sys.argv[1])
database = sqlite3.connect(sys.argv[2])
database.executescript("""
    CREATE TABLE IF NOT EXISTS changes (id INTEGER PRIMARY KEY, position INTEGER, kind TEXT, data TEXT);
    CREATE TABLE IF NOT EXISTS feed AS SELECT NULL AS cursor;
""")

while True:
    (cursor,) = database.execute("SELECT cursor FROM feed").fetchone()
    try:
        page = client.read_changes(after=cursor, wait=20)
    except SynodError as error:
        if error.status is not None and error.status < 500 and error.status != 429:
            sys.exit(f"error: {error}")  # Such as CursorLost, on which a person must decide.
        print(f"warning: {error}", file=sys.stderr)
        time.sleep(1)
        continue
    # One SQL transaction stores the cursor and the changes. Its condition stops a second copy of this program.
    with database:
        if database.execute("UPDATE feed SET cursor = ? WHERE cursor IS ?", (page.next, cursor)).rowcount:
            rows = [(change.position, change.kind, json.dumps(change.data)) for change in page.changes]
            if page.governance_abridged:
                database.execute("INSERT INTO changes (kind, data) VALUES ('abridged', ?)", (json.dumps(cursor),))
            database.executemany("INSERT INTO changes (position, kind, data) VALUES (?, ?, ?)", rows)
