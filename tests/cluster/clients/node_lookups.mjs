// SPDX-License-Identifier: Apache-2.0
// For test_lookups.py. It prints one line. The names `a` and `b` get no answer.
import dns from 'node:dns';
import { Client } from '../../../proto/client/node/lib/client.js';
import { lookUp } from '../../../proto/client/node/lib/lookups.js';

const [part, ...names] = process.argv.slice(2);
const askSilent = () => Promise.allSettled(['a', 'b'].map(lookUp));

if (part === 'overtake') {
  const expected = await Promise.all(names.map((name) => dns.promises.lookup(name, { all: true })));
  askSilent();
  await new Client('a:7401,b:7401,n1:7401', { timeoutMs: 30_000 }).put('b', 'k', 'v', { lww: true });
  const found = await Promise.all(names.map(lookUp));
  console.log(JSON.stringify([found, expected.map((all) => all.map(({ address }) => address))]));
} else if (part === 'beside') {
  for (const name of ['a', 'b']) dns.lookup(name, () => {});
  console.log(JSON.stringify(await lookUp('db')));
} else {
  await askSilent();
  const asked = [];
  dns.lookup = (name) => asked.push(name); // from now on, no lookup ends
  lookUp('a');
  setInterval(() => asked.length > 1 && console.log(JSON.stringify(asked)), 100);
  console.log(JSON.stringify([await lookUp('b').catch(({ code }) => code), asked]));
}
