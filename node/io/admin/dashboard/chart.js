// SPDX-License-Identifier: Apache-2.0
// A line chart of the last minutes or day. The pointer or the arrow keys choose the time that its legend shows.

const MINUTES_MS = 300_000;
const DAY_MS = 86_400_000;

/** @param {string} tag @param {Record<string, string>} attributes @param {...Node} children */
function shape(tag, attributes, ...children) {
  const result = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [name, value] of Object.entries(attributes)) result.setAttribute(name, value);
  result.append(...children);
  return result;
}

/** The least of 1, 2, 5, 10, 20... that is at least `value`. @param {number} value */
function axisTop(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 5].find((step) => step * power >= value) ?? 10);
}

class Chart {
  /** @type {Interval[]} */
  history = [];
  spanMs = MINUTES_MS;
  back = 0; // intervals between the chosen one and the newest
  when = element('small');
  legend = element('div.legend');
  plot = element('div.plot');

  /**
   * @param {string} parent its id @param {string} title
   * @param {(value: number) => string} format @param {Series[]} series @param {number} leastTop of the axis
   */
  constructor(parent, title, format, series, leastTop = 1) {
    this.leastTop = leastTop;
    this.format = format;
    this.series = series;
    Object.assign(this.plot, { tabIndex: 0, role: 'slider', ariaLabel: title, ariaValueMax: 0 });
    this.plot.onkeydown = (event) => this.onKey(event);
    this.plot.onpointerdown = this.plot.onpointermove = (event) => this.onPointer(event);
    this.plot.onmouseleave = this.plot.onblur = () => this.choose(0);
    byId(parent).append(element('div.card.chart',
      element('div.spread', element('h3', title), this.when), this.legend, this.plot));
  }

  /** @param {KeyboardEvent} event */
  onKey(event) {
    const step = { ArrowLeft: 1, ArrowRight: -1, Home: Infinity, End: -Infinity }[event.key];
    if (!step || event.altKey || event.metaKey) return;
    event.preventDefault();
    this.choose(this.back + step);
  }

  /** @param {PointerEvent} event */
  onPointer(event) {
    const { right, width } = this.plot.getBoundingClientRect();
    const age = this.spanMs * (right - event.clientX) / width;
    this.choose(this.history.filter((interval) => interval.age_ms < age).length);
  }

  /** @param {Interval[]} history newest first @param {number} spanMs */
  update(history, spanMs) {
    this.spanMs = spanMs;
    this.history = history.filter((interval) => interval.age_ms <= this.spanMs);
    this.choose(this.back);
  }

  /** @param {number} back */
  choose(back) {
    this.back = Math.max(0, Math.min(back, this.history.length - 1));
    const chosen = this.history.at(this.back);
    const ageMs = chosen?.age_ms ?? 0;
    const when = this.back > 0 || ageMs > 5500 ? `${elapsed(ageMs)} ago` : 'now';
    const texts = this.series.map(({ value }) => (chosen ? value(chosen) : NaN))
      .map((value) => (Number.isNaN(value) ? '–' : this.format(value)));
    show(this.when, when);
    show(this.legend, ...this.series.map(({ name, style }, i) => (
      element(`div.${style}`, element('small', name), element('b', texts[i])))));
    Object.assign(this.plot, {
      ariaValueMin: -this.history.length,
      ariaValueNow: -this.back,
      ariaValueText: facts(when, ...this.series.map(({ name }, i) => `${name} ${texts[i]}`)),
    });
    this.draw();
  }

  draw() {
    const lines = this.series.map(({ value }) => this.history.map(value));
    const top = axisTop(Math.max(this.leastTop, ...lines.flat().filter(Number.isFinite)));
    const x = this.history.map((interval) => 100 - 100 * interval.age_ms / this.spanMs);
    // A line has gaps where there is no value. "h0" makes a lone point visible.
    const paths = lines.map((values) => values.map((value, i) => (Number.isNaN(value) ? ''
      : `${Number.isFinite(values[i - 1]) ? 'L' : 'M'}${x[i]} ${100 - 100 * value / top}h0`)).join(''));
    show(this.plot,
      element('small', this.format(top)),
      shape('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none' },
        shape('path', { class: 'grid', d: 'M0 0h100M0 50h100M0 100h100' }),
        shape('path', { class: 'cursor', d: this.back > 0 ? `M${x[this.back]} 0v100` : '' }),
        ...paths.map((d, i) => shape('path', { class: this.series[i].style, d })).reverse()),
      element('div.spread', element('small', `${elapsed(this.spanMs)} ago`), element('small', 'now')));
  }
}
