// SPDX-License-Identifier: Apache-2.0
// Makes the overwrites and deletes of one key take effect in the order of their calls, however fast they come.
// They wait in a line, and one at a time has the turn. proto/client/ORDER.md explains the rule, which is the same
// in all four libraries.
import { now } from './clock.js';
import { withCounts } from './counts.js';

/** @import { Written } from '../index.js' */
/** @import { Answer } from './connection.js' */
/** @import { Options } from './options.js' */
/** @typedef {{submitted: number, deadline: number}} Times */

// The options in which a write must agree with one that is sent in its place.
const TERMS = ['consistency', 'n', 'r', 'w', 'pr', 'pw', 'dw', 'sloppy', 'explain'];

/** @param {Times} times */
function halfTimeOf({ submitted, deadline }) {
  return (submitted + deadline) / 2;
}

/** One write in the line of its key. A write of a batch is dormant until the batch reaches it. */
export class Place {
  /** Missing while it is dormant. @type {Times | undefined} */
  times;
  /** Begins a dormant write beside its batch, so that a later one need not wait for all of that. */
  pull = () => {};
  ended = false;
  /** The result of the later write that was sent in its place. @type {Written | undefined} */
  result;
  leads = false; // a delete with only such deletes before it; they all have the turn
  inRound = false;
  overtaken = false; // a later write may have taken effect, so this one must not be sent
  #wake = () => {};
  #line;

  /** @param {Line} line @param {boolean} deletes @param {Options} options */
  constructor(line, deletes, options) {
    this.#line = line;
    this.deletes = deletes;
    /** Missing if it can neither be left out nor take another's place. */
    this.terms = options.return_body || options.request_id ? undefined : TERMS.map((name) => options[name]).join();
  }

  get hasTurn() {
    return this.#line.holder === this || (this.leads && !this.ended);
  }

  /** Returns a promise if the write has to wait. Afterwards, it has the turn or has ended. @param {Times} times */
  awaken(times) {
    this.times = times;
    if (!this.ended) {
      this.leads = this.#line.mayLead(this);
      this.#line.passTurn();
    }
    if (this.ended || this.hasTurn) return undefined;
    return new Promise((resolve) => {
      const timer = setTimeout(() => this.leave(), Math.ceil(times.deadline - now()));
      this.#wake = () => {
        clearTimeout(timer);
        resolve(undefined);
      };
    });
  }

  /** It does nothing for a write that has ended. @param {Written} [written] is missing after a failure */
  leave(written, mayApply = false) {
    if (!this.ended) this.#line.leave(this, written, mayApply);
  }

  grant() {
    if (this.times) this.#wake();
    else this.pull();
  }

  /** @param {Written} [result] */
  end(result) {
    [this.ended, this.result] = [true, result];
    this.#wake();
  }

  /** Whether the earlier write may be left out for this one. @param {Place} earlier */
  covers(earlier) {
    return this.terms !== undefined && this.terms === earlier.terms && (this.deletes || !earlier.deletes);
  }

  /**
   * A write that takes its place must not give up much sooner. A delete must come before the next overwrite, which
   * cannot replace a counter, set or map.
   * @param {Place[]} sent the later writes that will be sent, the nearest last
   */
  isLeftOut(sent) {
    for (let index = sent.length - 1; index >= 0; index--) {
      const later = sent[index];
      if (later.covers(this) && (!this.times || !later.times || later.times.deadline >= halfTimeOf(this.times))) return true;
      if (this.deletes && !later.deletes) break;
    }
    return false;
  }

  /**
   * Whether it has too little time left for a turn of the usual length, while the newest write has much. If it
   * were sent, each of the following would begin too late as well.
   * @param {Times} newest @param {number} usualMs @param {number} time
   */
  isTooLate(newest, usualMs, time) {
    if (!this.times) return false;
    const timeoutMs = this.times.deadline - this.times.submitted;
    const neededMs = Math.max(Math.min(2 * usualMs, timeoutMs / 2), timeoutMs / 8);
    return time + neededMs > this.times.deadline && time < halfTimeOf(newest);
  }
}

class Line {
  /** @type {Place[]} */
  places = [];
  /** It has the turn. @type {Place | undefined} */
  holder;
  #begunAt = 0;
  #lastMs = 0;
  #usualMs = 0;
  #failed = false;
  #lines;
  #name;

  /** @param {Map<string, Line>} lines @param {string} name */
  constructor(lines, name) {
    this.#lines = lines;
    this.#name = name;
  }

  /** @param {Place} place @param {Written | undefined} written @param {boolean} mayApply */
  leave(place, written, mayApply) {
    const index = this.places.indexOf(place);
    place.end();
    if (place === this.holder) {
      const tookMs = now() - this.#begunAt;
      [this.#lastMs, this.#usualMs] = [tookMs, Math.min(tookMs, this.#lastMs)];
      [this.holder, this.#failed] = [undefined, !written];
      for (const earlier of this.places.slice(0, index)) {
        // The context would cover a value that the earlier caller has not seen.
        if (written && place.covers(earlier)) earlier.end(withCounts({ ...written, context: Buffer.alloc(0) }, written));
        else earlier.overtaken ||= Boolean(written) || mayApply;
      }
      this.#dropEnded(index + 1);
    } else {
      this.places.splice(index, 1);
    }
    this.passTurn();
  }

  /** @param {Place} place */
  mayLead(place) {
    if (!place.deletes || place.overtaken) return false;
    return this.places[this.places.lastIndexOf(place) - 1]?.leads ?? !this.holder;
  }

  /** Dormant writes get a turn only if a later write waits for them. */
  passTurn() {
    while (!this.holder) {
      let newest = this.places.length - 1;
      while (newest >= 0 && !this.places[newest].times) newest--;
      if (newest < 0) break;
      this.#begunAt = now();
      this.holder = this.places[0].leads ? this.places[0] : this.#choose(newest);
      this.holder?.grant();
    }
    if (this.places.length === 0) this.#lines.delete(this.#name);
  }

  /** Returns the number of writes in the present round, or in a new one. @param {number} newest its index */
  #round(newest) {
    const anew = this.#failed || !this.places[0].inRound;
    let count = 0;
    while (count <= newest && (anew || this.places[count].inRound)) {
      const place = this.places[count++];
      place.inRound = true;
      if (place.terms === undefined) break;
    }
    return count;
  }

  /**
   * Goes through a round from its end, and fails the writes that can be neither left out nor sent. Returns the
   * first that is to be sent, unless all have failed.
   * @param {number} newest the index of the last write that is not dormant
   */
  #choose(newest) {
    const [count, times] = [this.#round(newest), /** @type {Times} */ (this.places[newest].times)];
    /** @type {Place[]} */
    const sent = [];
    for (const place of this.places.slice(0, count).reverse()) {
      if (place.isLeftOut(sent)) continue;
      if (place.overtaken || place.isTooLate(times, this.#usualMs, this.#begunAt)) place.end();
      else sent.push(place);
    }
    this.#dropEnded(count);
    return sent.at(-1);
  }

  /** @param {number} count how many places at the front may have ended */
  #dropEnded(count) {
    let kept = 0;
    for (let index = 0; index < count; index++) {
      if (!this.places[index].ended) this.places[kept++] = this.places[index];
    }
    this.places.splice(kept, count - kept);
  }
}

export class WriteOrder {
  /** The settings of the buckets, as the last node has told them. @type {Map<string, Answer>} */
  buckets = new Map();
  /** The line of each key that is in use. @type {Map<string, Line>} */
  #lines = new Map();

  /**
   * Returns the dormant place of a put or delete, unless the write takes no turn.
   * @param {'put' | 'delete'} method @param {[Buffer, Buffer]} names @param {Options} options
   */
  join(method, [bucket, key], options) {
    if ((method === 'put' && !options.overwrite) || 'context' in options ||
      (options.lww ?? this.buckets.get(String(bucket))?.lww)) return undefined;
    const name = `${bucket.length} ${bucket.toString('latin1')}${key.toString('latin1')}`;
    const line = this.#lines.get(name) ?? new Line(this.#lines, name);
    const place = new Place(line, method === 'delete', options);
    this.#lines.set(name, line);
    line.places.push(place);
    return place;
  }
}
