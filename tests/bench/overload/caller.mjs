// SPDX-License-Identifier: Apache-2.0
// Makes the requests of overload.py through the Node.js client. `Caller` there describes the commands.
import { randomBytes } from 'node:crypto';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, ShoalError } from '../../../proto/client/node/lib/client.js';

const [CALLERS, WARM_UP_MS, MEASURED_MS] = [128, 1000, 3000];
const [DEADLINE_MS, PATIENT_MS, TICK_MS] = [1000, 20000, 5];
const VALUE = randomBytes(1000);

const [kind, clientCount, ...addresses] = process.argv.slice(3);
const clients = Array.from({ length: Number(clientCount) }, () => new Client(addresses));
let serial = 0;

async function write(timeoutMs) {
  const [db, key, begun] = [clients[serial % clients.length], `node${serial++}`, performance.now()];
  try {
    if (kind === 'plain') await db.put('b', key, VALUE, { lww: true, timeoutMs });
    else if (kind === 'counters') await db.add('b', key, 1, { timeoutMs });
    else await db.registers.put('b', key, VALUE, { timeoutMs });
  } catch (error) {
    if (error instanceof ShoalError) return false;
    throw error;
  }
  return performance.now() - begun <= timeoutMs;
}

async function capacity() {
  await Promise.all(Array.from({ length: CALLERS }, () => write(PATIENT_MS))); // connects
  const end = performance.now() + WARM_UP_MS + MEASURED_MS;
  let done = 0;
  await Promise.all(Array.from({ length: CALLERS }, async () => {
    while (performance.now() < end) {
      const good = await write(PATIENT_MS);
      if (good && end - MEASURED_MS <= performance.now() && performance.now() < end) done++;
    }
  }));
  return (1000 * done) / MEASURED_MS;
}

async function offer(rates) {
  const seconds = rates.map(() => [0, 0, 0]);
  const begun = performance.now();
  let underWay = 0;
  for (let now = 0; now < rates.length || underWay > 0; now = (performance.now() - begun) / 1000) {
    const [counts, rate] = [seconds[Math.floor(now)], rates[Math.floor(now)]];
    // If this process falls behind, it leaves requests out, so that it still reads the answers.
    const due = counts ? Math.min(Math.round((now % 1) * rate) - counts[0], 1 + (4 * TICK_MS * rate) / 1000) : 0;
    for (let i = 0; i < due; i++) {
      counts[0]++;
      underWay++;
      write(DEADLINE_MS).then((good) => {
        counts[1] += Number(good);
        seconds[Math.min(Math.floor((performance.now() - begun) / 1000), rates.length - 1)][2] += Number(good);
        underWay--;
      });
    }
    await sleep(TICK_MS);
  }
  return seconds;
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(line === 'capacity' ? await capacity() : await offer(line.split(' ').map(Number))));
}
