// SPDX-License-Identifier: Apache-2.0
// One pipelined MessagePack-RPC connection, and what the node has told about itself on it.
import { connect } from 'node:net';
import { Decoder, Encoder } from '@msgpack/msgpack';
import { errorOf } from './errors.js';
import { Framer } from './framer.js';
import { splitAddress } from './layout.js';

/** @import { ShoalError } from './errors.js' */
/** @typedef {Record<string, any>} Answer */

// Silence is counted in ticks, not in time, so that a blocked event loop is not blamed on the node.
const TICK_MS = 250;
const SILENT_TICKS_MAX = 5;
const GREETING_TICKS_MAX = 12;
const CLOCK_AGE_MAX_MS = 10_000;
const WRITE_BYTES = 64 << 10;

const encoder = new Encoder();
const decoder = new Decoder({ useBigInt64: true });

export class Connection {
  /** Set once the node is verified. @type {((error: ShoalError) => void) | undefined} */
  onLost;
  /** @type {Set<string>} */
  lwwBuckets = new Set();
  /** @type {Map<number, {resolve(answer: Answer): void, reject(error: ShoalError): void}>} */
  #calls = new Map();
  /** @type {Uint8Array[]} */
  #unsent = [];
  #socket;
  #timer;
  #framer = new Framer();
  #msgid = 0;
  #lost = '';
  #silentTicks = 0;
  /**
   * The node's clock showed `ms` at some moment between `asked` and `answered`.
   * @type {{ms: number, asked: number, answered: number} | undefined}
   */
  #clock;
  /** @type {Promise<unknown> | undefined} */
  #clockQuestion;

  /** @param {string} address */
  constructor(address) {
    this.address = address;
    this.#socket = connect({ ...splitAddress(address), noDelay: true, autoSelectFamily: true })
      .on('data', (chunk) => this.#receive(chunk))
      .on('error', (/** @type {NodeJS.ErrnoException} */ { code }) => this.close(`failed: ${code}`))
      .on('close', () => this.close('closed the connection'))
      .unref();
    this.#timer = setInterval(() => this.#tick(), TICK_MS).unref();
  }

  get responsive() {
    return !this.#lost && this.#silentTicks < 2;
  }

  /** @param {string} method @param {unknown[]} params @returns {Promise<Answer>} */
  call(method, ...params) {
    return new Promise((resolve, reject) => {
      if (this.#lost) throw errorOf('unreachable', this.#lost);
      this.#msgid = (this.#msgid + 1) >>> 0;
      const request = encoder.encode([0, this.#msgid, method, params]);
      if (this.#unsent.push(request) === 1) process.nextTick(() => this.#flush());
      this.#calls.set(this.#msgid, { resolve, reject });
    });
  }

  /** @param {{token?: string}} options */
  async hello(options) {
    const hello = await this.#sampleClock('hello', options);
    const { buckets } = hello.defaults;
    this.lwwBuckets = new Set(Object.keys(buckets).filter((name) => buckets[name].lww));
    return hello;
  }

  /**
   * The times of a write, on the node's clock. An older node takes none.
   * @param {number} submitted @param {number} deadline @param {number} afterUs
   */
  async timeOptions(submitted, deadline, afterUs) {
    if (!this.#clock) return {};
    const now = performance.now();
    const vague = this.#clock.answered - this.#clock.asked > Math.min((deadline - now) / 4, TICK_MS);
    if (vague || now > this.#clock.asked + CLOCK_AGE_MAX_MS) {
      this.#clockQuestion ??= this.#sampleClock('ping', { clock: true })
        .finally(() => { this.#clockQuestion = undefined; });
      // Each write needs an error of its own, for its `mayApply`.
      await this.#clockQuestion.catch((error) => { throw errorOf(error.code, error.message); });
    }
    const { ms, asked, answered } = this.#clock;
    return {
      deadline_ms: Math.max(Math.floor(ms + deadline - answered), 1),
      sent_ms: Math.max(Math.ceil(ms + submitted - asked) + 1, 1),
      after_us: afterUs,
    };
  }

  doubtClock() {
    if (this.#clock) this.#clock.asked -= CLOCK_AGE_MAX_MS;
  }

  /** @param {string} reason */
  close(reason) {
    if (this.#lost) return;
    this.#lost = `${this.address} ${reason}`;
    this.#socket.destroy();
    clearInterval(this.#timer);
    for (const call of this.#calls.values()) call.reject(errorOf('unreachable', this.#lost));
    this.#calls.clear();
    this.onLost?.(errorOf('unreachable', this.#lost));
  }

  /** @param {string} method @param {object} options */
  async #sampleClock(method, options) {
    const asked = performance.now();
    const answer = await this.call(method, options);
    if ('clock_ms' in answer) {
      this.#clock = { ms: Number(answer.clock_ms), asked, answered: performance.now() };
    }
    return answer;
  }

  /** Writes small requests together, and large ones in pieces: their progress is no silence. */
  async #flush() {
    while (this.#unsent.length > 0 && !this.#lost) {
      const count = this.#unsent.length;
      const bytes = Buffer.concat(this.#unsent);
      for (let at = 0; at < bytes.length && !this.#lost; at += WRITE_BYTES) {
        await new Promise((done) => this.#socket.write(bytes.subarray(at, at + WRITE_BYTES), done));
        if (at > 0) this.#silentTicks = 0;
      }
      this.#unsent.splice(0, count);
    }
  }

  /** Pings a node that owes answers and is silent; gives it up a second later. */
  #tick() {
    if (this.#calls.size === 0) return;
    if (++this.#silentTicks > (this.onLost ? SILENT_TICKS_MAX : GREETING_TICKS_MAX)) {
      this.close('did not answer');
    } else if (this.#silentTicks === 2 && this.onLost) {
      this.call('ping').catch(() => {}); // any answer will do
    }
  }

  /** @param {Buffer} chunk */
  #receive(chunk) {
    this.#silentTicks = 0;
    try {
      for (const message of this.#framer.feed(chunk)) {
        const [kind, msgid, error, result] = /** @type {any[]} */ (decoder.decode(message));
        const call = this.#calls.get(msgid);
        if (kind !== 1 || !call) throw new RangeError('no answer to a request');
        if (error) call.reject(errorOf(error[0], error[1], error[2]));
        else call.resolve(result);
        this.#calls.delete(msgid);
      }
    } catch {
      this.close('answered something that is not MessagePack-RPC');
    }
  }
}
