# SPDX-License-Identifier: Apache-2.0
"""Keeps an SQLite table in step with a bucket. The manual explains it in deploy/manual/use/feeds.md."""
import sqlite3
from collections.abc import Iterator

import shoal


def keep_in_step(db: shoal.Client, bucket: str, sql: sqlite3.Connection, wait_ms: int | None = None) -> None:
    sql.executescript('''
        CREATE TABLE IF NOT EXISTS copy (key BLOB, kind, name BLOB, value, expires_ms INTEGER);
        CREATE INDEX IF NOT EXISTS by_key ON copy (key);
        CREATE TABLE IF NOT EXISTS progress AS SELECT NULL AS cursor;
        CREATE VIEW IF NOT EXISTS live AS SELECT key, kind, name, value FROM copy
            WHERE expires_ms IS NULL OR expires_ms > 1000 * strftime('%s', 'now');''')
    cursor, = sql.execute('SELECT cursor FROM progress').fetchone()

    def known() -> Iterator[bytes]:
        return (key for key, in sql.execute('SELECT key FROM copy'))

    def follow(cursor: bytes | None) -> None:
        for batch in db.follow(bucket, cursor=cursor, known=known, wait_ms=wait_ms):
            with sql:
                for change in batch.changes:            # A deleted key has no items.
                    sql.execute('DELETE FROM copy WHERE key = ?', [change.key])
                    sql.executemany('INSERT INTO copy VALUES (?, ?, ?, ?, ?)', [
                        (change.key, it.kind, it.name, it.value, it.expires_ms) for it in change.items])
                sql.execute('UPDATE progress SET cursor = ?', [batch.cursor])

    try:
        follow(cursor)
    except shoal.BadRequest as error:
        if error.details.get('reason') != 'bad_cursor':
            raise
        follow(None)                                    # The keys were restored into a new cluster.


if __name__ == '__main__':
    db, sql = shoal.Client(), sqlite3.connect('articles.db')
    db.put('articles', 'tea', 'How to brew it', overwrite=True)
    keep_in_step(db, 'articles', sql, wait_ms=0)
    print(sql.execute('SELECT key, value FROM live').fetchall())    # [(b'tea', b'How to brew it')]
