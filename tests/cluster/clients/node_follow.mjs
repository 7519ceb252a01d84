// SPDX-License-Identifier: Apache-2.0
// A program that follows a bucket, one batch at a time, for harness/followers.py. Bytes are written in hex.
import { createInterface } from 'node:readline';
import { Client } from '../../../proto/client/node/lib/client.js';

const log = [];
const logger = { warn: (message) => log.push(message), info: () => {} };
const db = new Client(process.argv[2], { timeoutMs: 30000, logger });
let batches, known;

function knownKeys() {
  if (!known) throw new RangeError('known has failed');
  return known;
}

function describe(change) {
  const key = String(change.key);
  try {
    const ends = change.items.map(({ expiresMs }) => expiresMs ?? null);
    return { key, values: change.deleted ? null : change.values, ends, version: change.version };
  } catch (error) {
    return { key, error: error.message };
  }
}

const commands = {
  async open({ bucket, cursor, has_known: hasKnown, prefix, from_now: fromNow, wait_ms: waitMs, limit, registers, values }) {
    await batches?.return();
    batches = db.bucket(bucket, { codec: JSON }).follow({
      prefix, fromNow, waitMs, limit, registers, values,
      cursor: cursor === null ? null : Buffer.from(cursor, 'hex'), known: hasKnown ? knownKeys : null,
    });
    return null;
  },
  async next(keys) {
    known = keys;
    const { done, value } = await batches.next();
    return done ? null : {
      changes: value.changes.map(describe), cursor: value.cursor.toString('hex'), caught_up: value.caughtUp, reset: value.reset,
    };
  },
  log: async () => log.splice(0).join('\n'),
};

for await (const line of createInterface(process.stdin)) {
  const [name, argument] = JSON.parse(line);
  console.log(JSON.stringify(await commands[name](argument).catch((error) => ({ failed: error.code ?? error.message }))));
}
db.close();
