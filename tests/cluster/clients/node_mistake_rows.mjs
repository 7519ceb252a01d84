// SPDX-License-Identifier: Apache-2.0
// Runs lines of client_mistakes.txt for harness/mistakes.py. Reads their cases as JSON, and prints their outcomes.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

const [NODE, timeoutMs, kind] = process.argv.slice(2);
const require = createRequire(import.meta.url);
let warnings;
process.emitWarning = (message, type) => warnings.push(`${type}: ${message}`);

/** The package warns once in a process, so each case needs a copy of its own. Its loader for Jest makes one. */
function freshPackage() {
  const loader = require.resolve('../../../proto/client/node/lib/commonjs/load.cjs');
  delete require.cache[loader];
  return require(loader).load('../client.js', () => { throw new SyntaxError(); });
}

/** Gives the calls of a client the form of a handle's. */
function withBucket(target, bucket) {
  return new Proxy({}, {
    get: (_, name) => name === 'registers' ? withBucket(target.registers, bucket) : (...rest) => target[name](bucket, ...rest),
  });
}

async function attempt(call) {
  try {
    const result = await call();
    if (result?.[Symbol.asyncIterator]) for await (const each of result) assert(each);
    return ['ok', ''];
  } catch (error) {
    const code = error instanceof TypeError ? 'refused' : error.code ?? error.name;
    return [error.mayApply ? `${code}?` : code, error.message];
  }
}

const outcomes = [];
for (const { code, B, STALE, FRESH, OLD, NOW } of JSON.parse(readFileSync(0))) {
  const { Client, op } = freshPackage();
  const db = new Client(NODE, { timeoutMs: Number(timeoutMs) });
  const names = {
    assert, Client, op, NODE, db, B, OLD, NOW, STALE: Buffer.from(STALE), FRESH: Buffer.from(FRESH),
    b: kind === 'handle' ? db.bucket(B) : withBucket(db, B),
  };
  const call = () => new Function(...Object.keys(names), `return ${code}`)(...Object.values(names));
  warnings = [];
  const outcome = await attempt(call);
  if (warnings.length > 0) await attempt(call);
  outcomes.push([...outcome, warnings]);
  await db.close();
}
console.log(JSON.stringify(outcomes));
