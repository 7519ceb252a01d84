// SPDX-License-Identifier: Apache-2.0
// How many calls one connection may have under way (LOAD.md, "The window").

export const CALLS_MAX = 512; // a node stops reading from a connection at 1,024
const CALLS_MIN = 2;
const QUICK_SHARE = 1 / 8; // a call is quick if it takes at most this fraction of its timeout
const SLOW_GROWTH = 1 / 16;
const FORGET_MS = 1000;
const MARGIN = 1.25;
const OVERLOAD_MS = 2000; // how long a node counts as overloaded after a refusal

/**
 * Limits the calls under way on one connection. A slow call alone never narrows the window, because that call may
 * have to wait for another region.
 */
export class Window {
  size = CALLS_MAX;
  narrow = false;
  #quickAt = -Infinity;
  #refusedAt = -Infinity;
  cutAt = -Infinity;
  #pingedAt = Infinity; // when the unanswered ping was sent, if there is one
  #pingMs = 0;
  #answerMs = 0; // how long the latest call has taken

  /** @param {number} time */
  notePing(time) {
    this.#pingedAt = Math.min(this.#pingedAt, time);
  }

  /** @param {number} time */
  notePong(time) {
    [this.#pingMs, this.#pingedAt] = [Math.max(time - this.#pingedAt, 0), Infinity];
  }

  /**
   * @param {number} sentAt @param {number} timeoutMs @param {number} roundTripMs @param {boolean} timedOut
   * @param {number} underWay @param {number} time
   */
  noteAnswer(sentAt, timeoutMs, roundTripMs, timedOut, underWay, time) {
    this.#answerMs = time - sentAt;
    const quickMs = QUICK_SHARE * timeoutMs + roundTripMs;
    if (!timedOut && time - sentAt <= quickMs) {
      this.#quickAt = time;
      if (this.narrow) this.#resize(this.size + 1);
    } else if (this.#answerMs > quickMs &&
        ((timedOut && this.#quickAt < sentAt) || Math.max(this.#pingMs, time - this.#pingedAt) > 2 * quickMs)) {
      this.#cut(0.5, underWay, time);
    } else if (!timedOut) {
      this.#resize(this.size + SLOW_GROWTH);
    }
  }

  /** @param {number} underWay @param {number} time */
  noteRefusal(underWay, time) {
    this.#refusedAt = time;
    this.#cut(1, underWay, time);
  }

  /** @param {number} calls @param {number} underWay @param {number} time */
  #cut(calls, underWay, time) {
    this.cutAt = time;
    this.#resize(Math.min(this.size, underWay) - calls);
  }

  /**
   * Whether a call that is sent now would probably be answered too late. An overloaded node cannot serve
   * all calls, so it gets those that have at least half of their time left.
   * @param {{submitted: number, deadline: number}} call @param {number} time
   */
  isLate({ submitted, deadline }, time) {
    const share = time < this.#refusedAt + OVERLOAD_MS ? 1 / 2 : QUICK_SHARE;
    return deadline - time < Math.max(MARGIN * this.#answerMs, share * (deadline - submitted));
  }

  /**
   * Whether a call has less time left than the latest one took. A few such calls are sent all the same, because
   * only their answers can show that the node has become quicker.
   * @param {{deadline: number}} call @param {number} underWay @param {number} time
   */
  isHopeless({ deadline }, underWay, time) {
    return deadline - time < this.#answerMs && underWay >= CALLS_MIN;
  }

  /** @param {number} time */
  noteIdle(time) {
    if (time <= this.cutAt + FORGET_MS) return;
    this.#pingMs = 0;
    this.#resize(CALLS_MAX);
  }

  /** @param {number} size */
  #resize(size) {
    this.size = Math.min(Math.max(size, CALLS_MIN), CALLS_MAX);
    this.narrow = this.size < CALLS_MAX;
  }
}
