// SPDX-License-Identifier: Apache-2.0
// Numbers as text, and the page's building blocks. Strings only ever become text nodes.

/** @param {number} value */
const rounded = (value) => value.toLocaleString('en', { maximumSignificantDigits: 3 });

/** Events per second. They are counted over about ten seconds, which justifies one decimal. @param {number} value */
const frequency = (value) => (value > 0 && value < 0.05 ? '<\u00a00.1'
  : rounded(value < 10 ? Math.round(10 * value) / 10 : Math.round(value)));

/** @param {number} value */
const exact = (value) => value.toLocaleString('en');

/** @param {number} value @param {string} noun */
const counted = (value, noun) => `${exact(value)} ${noun}${value === 1 ? '' : 's'}`;

/** Rounded down, so that 100% means all. @param {number} fraction */
const percent = (fraction) => `${Math.floor(fraction * 1000) / 10}%`;

/** Keeps both ends of a long name. @param {string} text */
const shortened = (text) => text.replace(/^(.{50}).{2,}(.{30})$/su, '$1…$2');

/** @param {number} value @param {Record<string, number>} units in ascending order */
function scaled(value, units) {
  const [name, size] = Object.entries(units).reduce((fit, unit) => (value >= unit[1] ? unit : fit));
  return `${rounded(value / size)}\u00a0${name}`;
}

/** @param {number} value */
const bytes = (value) => scaled(value, { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 });

/** Percentiles are estimated from a histogram, which justifies two digits. @param {number} us */
const duration = (us) => scaled(Number(us.toPrecision(2)), { µs: 1, ms: 1e3, s: 1e6 });

/** In the two largest whole units, such as 1 min 19 s. @param {number} ms */
function elapsed(ms) {
  const s = Math.round(ms / 1000);
  const counts = [s / 86400, s / 3600 % 24, s / 60 % 60, s % 60].map(Math.floor);
  const first = counts.findIndex(Boolean);
  return ['d', 'h', 'min', 's'].flatMap((unit, i) => (counts[i] && i <= first + 1 ? `${counts[i]}\u00a0${unit}` : []))
    .join(' ') || '0\u00a0s';
}

/** Spells out invisible characters: they could hide or reorder other text. @param {string} text */
const visible = (text) => text.replace(/[\p{Cc}\p{Cf}]/gu, (c) => `\\u{${c.codePointAt(0)?.toString(16)}}`);

/** A bucket or key, with \xNN if it is not UTF-8. @param {string} base64 */
function decoded(base64) {
  const raw = atob(base64);
  try {
    const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
    return decoder.decode(Uint8Array.from(raw, (c) => c.charCodeAt(0)));
  } catch {
    return raw.replace(/[^ -~]/g, (c) => `\\x${c.charCodeAt(0).toString(16).padStart(2, '0')}`);
  }
}

/** Joins the parts that apply. @param {...unknown} parts */
const facts = (...parts) => parts.filter(Boolean).join(' · ');

/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {string} selector such as div.card @param {...(Node | string)} children */
function element(selector, ...children) {
  const [tag, ...classes] = selector.split('.');
  const result = document.createElement(tag);
  result.className = classes.join(' ');
  result.append(...children.map((child) => (typeof child === 'string' ? visible(child) : child)));
  return result;
}

/**
 * Changes only what differs, so selected text stays selected and screen readers do not repeat it.
 * @param {Node} old @param {Node} fresh
 */
function copyChildren(old, fresh) {
  const children = [...fresh.childNodes];
  while (old.childNodes.length > children.length) old.lastChild?.remove();
  children.forEach((child, i) => {
    const present = old.childNodes[i];
    if (!present) old.appendChild(child);
    else if (present.cloneNode().isEqualNode(child.cloneNode())) copyChildren(present, child);
    else present.replaceWith(child);
  });
}

/** @param {string | Node} target or its id @param {...(Node | string)} children */
function show(target, ...children) {
  copyChildren(typeof target === 'string' ? byId(target) : target, element('div', ...children));
}

/** A bar that is only decoration, because the text beside it has the number. @param {number} fraction */
function bar(fraction) {
  const filled = element('div');
  filled.style.width = `${Math.min(fraction || 0, 1) * 100}%`;
  return element('div.bar', filled);
}

/** @param {string[]} headings @param {string[][]} rows @param {string} ifEmpty */
function table(headings, rows, ifEmpty) {
  if (rows.length === 0) return element('p.quiet', ifEmpty);
  return element('table',
    element('thead', element('tr', ...headings.map((text) => element('th', text)))),
    element('tbody', ...rows.map((row) => element('tr', ...row.map((text) => element('td', text))))));
}
