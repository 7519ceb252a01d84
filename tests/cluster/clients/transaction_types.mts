// SPDX-License-Identifier: Apache-2.0
// test_transaction_clients.py compiles this. Each value of a transaction must have the type of its handle.
import { Client, Conflict, op, type Op, type RegisterName } from 'shoal-client';

const db = new Client();
const wallets = db.bucket<number>('wallets', { codec: JSON }).registers;
const users = db.bucket<{ name: string }>('users', { codec: JSON }).registers;
const raw = db.bucket('raw').registers;

const [wallet, user, bytes] = await db.snapshot([[wallets, 'ann'], [users, 'ann'], ['b', 'k']]);
export const values: [number | null, string | undefined, Buffer | null] = [wallet.value, user.value?.name, bytes.value];
// @ts-expect-error a wallet is a number
wallet.value?.name;

const keys = ['ann', 'bob'];
export const all: (number | null)[] = (await db.snapshot(keys.map((key) => [wallets, key]))).map(({ value }) => value);
await db.transact(keys.map((key) => [wallets, key]), (...sums) => keys.map((key, i) => op.put(wallets, key, (sums[i] ?? 0) + 1)));
const fixed = [[wallets, 'ann'], [raw, 'k']] as const;
await db.transact(fixed, async (sum, text) => [op.put(wallets, 'ann', sum ?? 0), op.put(raw, 'k', text ?? 'text')]);
const mixed: RegisterName[] = [[wallets, 'ann'], ['b', 'k']];
await db.snapshot(mixed);

const ops: Op[] = [op.add(wallets, 'ann', -1, { min: 0 }), op.check('b', 'k', { ifMatch: 0 }), op.delete(users, 'ann')];
export const failed: Op | undefined | void = await db.commit(ops).catch((error: Conflict) => error.op);

// @ts-expect-error the register may be absent
await db.transact([[wallets, 'ann']], (sum) => [op.put(wallets, 'ann', sum + 1)]);
// @ts-expect-error a plan gets one value for each name
await db.transact([[wallets, 'ann']], (_ann, _bob) => []);
// @ts-expect-error a plan returns ops
await db.transact([[wallets, 'ann']], () => {});
// @ts-expect-error a wallet is a number
op.put(wallets, 'ann', 'much');
// @ts-expect-error without a codec, a value is text or bytes
op.put('b', 'k', 5);
// @ts-expect-error only registers have transactions
op.put(db.bucket('b'), 'k', 'v');
// @ts-expect-error a check needs its condition
op.check('b', 'k');
// @ts-expect-error only `op` makes ops
await db.commit([{ bucket: Buffer.from('b'), key: Buffer.from('k') }]);
