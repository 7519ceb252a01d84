// SPDX-License-Identifier: Apache-2.0
// Shoal from JavaScript without its Node.js package, so this program talks to one node.
//
//     npm install msgpackr && node client.mjs
import net from 'node:net';
import { pack, UnpackrStream } from 'msgpackr';

const socket = net.connect(7401, '127.0.0.1').setNoDelay();
const waiting = new Map();
let lastId = 0;

socket.pipe(new UnpackrStream({ useRecords: false })).on('data', ([, id, error, result]) => {
  const { resolve, reject } = waiting.get(id);
  waiting.delete(id);
  if (error) reject(Object.assign(new Error(error[1]), { code: error[0], ...error[2] }));
  else resolve(result);
});
const failAll = (error) => waiting.forEach(({ reject }) => reject(error));
socket.on('error', failAll).on('close', () => failAll(new Error('connection closed')));

const call = (method, ...params) => new Promise((resolve, reject) => {
  lastId = (lastId + 1) % 2 ** 32;
  waiting.set(lastId, { resolve, reject });
  socket.write(pack([0, lastId, method, params]), (error) => error && reject(error));
});

const { context } = await call('get', 'fruit', 'lime');
await call('put', 'fruit', 'lime', 'green', { context, ttl_ms: 90 * 86400 * 1000 });
console.log((await call('get', 'fruit', 'lime')).values.join());       // green
await call('get', 'fruit', '').catch((error) => console.log(error.code));   // bad_request
socket.end();
