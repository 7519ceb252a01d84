// SPDX-License-Identifier: Apache-2.0
// Lets test_client_choices.py and test_client_tables.py call the Node.js client.
import { createInterface } from 'node:readline';
import { Client } from '../../../../proto/client/node/lib/client.js';

let db, lock;
const requests = {
  open(seeds, zone) {
    db?.close();
    db = new Client(seeds, { zone: zone === '-' ? '' : zone });
  },
  configure(text) {
    const { url, variables } = JSON.parse(text);
    db?.close();
    Object.assign(process.env, variables);
    try {
      db = url ? Client.fromUrl(url) : new Client();
    } catch (error) {
      throw { code: `refused ${error.message}` };
    } finally {
      for (const name in variables) delete process.env[name];
    }
  },
  async flood(kind, count, size, timeoutMs) {
    const options = { timeoutMs: Number(timeoutMs), overwrite: kind === 'overwrite' || undefined };
    const entries = Array.from({ length: count },
      (_, number) => [options.overwrite ? 'k' : String(number), String(number).padEnd(size, '\0')]);
    const results = await (kind === 'put_many' ? db.putMany('b', entries, options).catch((error) => error.results)
      : Promise.all(entries.map((entry) => db.put('b', ...entry, options).catch((error) => error))));
    return results.map(({ code = 'ok', mayApply }) => mayApply ? `${code}?` : code).join(' ');
  },
  async take(ttlMs) {
    lock = await db.lock('b', 'k', { ttlMs: Number(ttlMs), waitMs: 0 });
  },
  release: () => lock.release(),
  check: () => lock.signal.throwIfAborted(),
  get: () => db.get('b', 'k', { r: 1 }),
  put: () => db.put('b', 'k', 'v'),
  add: () => db.add('b', 'k'),
  register: () => db.registers.put('b', 'k', 'v'),
  scan: () => db.scan('b').next(),
  get_many: () => db.getMany('b', ['k', 'l']),
  put_many: () => db.putMany('b', [['k', 'v'], ['l', 'v']]),
  async watch() {
    const changes = db.watch('b', 'k');
    await changes.next();
    await changes.next();
    await changes.return();
  },
};

for await (const line of createInterface(process.stdin)) {
  const [name, ...words] = line.split(' ');
  try {
    const result = await requests[name](...words);
    console.log(name === 'flood' ? result : 'ok');
  } catch (error) {
    console.log(error.code ?? error.stack);
  }
}
