// SPDX-License-Identifier: Apache-2.0
// JavaScript drops surplus arguments in silence. Here each argument takes effect or is a TypeError.

const OPTIONS_TAGS = ['[object Object]', '[object Module]'];

/**
 * Returns the entries of an options object. `false` counts as no options, so that callers can write `wanted && {
 * ttlMs }`.
 * @param {unknown} options @returns {[string, any][]}
 */
export function optionEntries(options) {
  if (options === undefined || options === null || options === false) return [];
  const tag = Object.prototype.toString.call(options);
  if (OPTIONS_TAGS.includes(tag)) return Object.entries(options);
  throw new TypeError(`options must be an object with named properties, not of type ${tag.slice(8, -1)}`);
}

/** @param {string} name @param {unknown[]} parameters @param {number} most */
export function checkCount(name, parameters, most) {
  for (let i = most; i < parameters.length; i++) {
    if (typeof parameters[i] === 'function') throw new TypeError(`${name} would never call the function that it was given`);
    // A method without parameters may be the listener of an event.
    if (most > 0 && parameters[i] !== undefined && parameters[i] !== null) {
      throw new TypeError(`${name} takes at most ${most} arguments; all options belong in one object`);
    }
  }
}

/**
 * Makes the methods of a class refuse more arguments than they declare. They return a rejected promise. The methods
 * that `throwing` names return no promise, so they throw.
 * @param {{prototype: any}} type @param {string[]} throwing
 */
export function refuseSurplus({ prototype }, throwing) {
  for (const [name, { value: method }] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
    if (name === 'constructor' || typeof method !== 'function') continue;
    const most = method.length;
    prototype[name] = Object.defineProperties(/** @this {unknown} */ function (/** @type {unknown[]} */ ...parameters) {
      try {
        if (parameters.length > most) checkCount(name, parameters, most);
      } catch (error) {
        if (throwing.includes(name)) throw error;
        return Promise.reject(error);
      }
      return method.apply(this, parameters);
    }, { name: { value: name }, length: { value: most } });
  }
}

/**
 * Merges a change with the options that follow it as a separate argument.
 * @template T @param {T} change @param {unknown} options @returns {T}
 */
export function joined(change, options) {
  const all = Object.fromEntries(optionEntries(change));
  for (const [name, value] of optionEntries(options)) {
    if (all[name] === undefined || all[name] === null) all[name] = value;
    else if (value !== undefined && value !== null) throw new TypeError(`option '${name}' is given twice`);
  }
  return /** @type {T} */ (all);
}
