// SPDX-License-Identifier: Apache-2.0
// JavaScript drops surplus arguments in silence. Here each argument takes effect or is a TypeError.
import { isProxy } from 'node:util/types';

const OPTIONS_TAGS = ['[object Object]', '[object Module]'];
const FUNCTION_OPTIONS = ['onRequest', 'onOutage', 'known'];

/**
 * The names of the properties that Object.entries misses: those that are inherited, such as the getters of a class, or
 * not enumerable. Methods are left out.
 * @param {object} object
 */
export function hiddenNames(object) {
  const names = [];
  // The search ends before Object.prototype, which may be that of another realm, as under Jest.
  for (let at = object; at && (at === object || !Object.hasOwn(at, 'isPrototypeOf')); at = Object.getPrototypeOf(at)) {
    for (const name of Object.getOwnPropertyNames(at)) {
      if (Object.prototype.propertyIsEnumerable.call(object, name)) continue;
      if (typeof Object.getOwnPropertyDescriptor(at, name)?.value !== 'function') names.push(name);
    }
  }
  return names;
}

/** @param {any} object */
function isLiteral(object) {
  return Object.getPrototypeOf(object) === Object.prototype && !isProxy(object) &&
    Object.getOwnPropertyNames(object).length === Object.keys(object).length;
}

/**
 * Reads a method, or a property that a Proxy does not list. A strict Proxy throws for each name that it lacks.
 * @param {any} options @param {string} name
 */
function undeclared(options, name) {
  try {
    return name in Object.prototype ? undefined : options[name];
  } catch (cause) {
    throw new TypeError(`the options are a Proxy that throws for '${name}'; give a plain object`, { cause });
  }
}

/**
 * The options that Object.entries misses. Methods, and names that begin with `_`, are a class's own business.
 * @param {any} options @param {readonly string[]} known @returns {[string, any][]}
 */
function hiddenOptions(options, known) {
  const hidden = hiddenNames(options);
  const unknown = hidden.find((each) => !known.includes(each) && !each.startsWith('_'));
  if (unknown) {
    throw new TypeError(`unknown option '${unknown}', which is a getter or inherited; give a plain object with only ` +
      `these: ${known.join(', ')}`);
  }
  const proxy = isProxy(options);
  return known.flatMap((name) => {
    if (!(proxy || name in options) || Object.prototype.propertyIsEnumerable.call(options, name)) return [];
    if (hidden.includes(name)) return [[name, options[name]]];
    const value = undeclared(options, name);
    if (typeof value === 'function') return FUNCTION_OPTIONS.includes(name) ? [[name, value.bind(options)]] : [];
    return value === undefined || value === null ? [] : [[name, value]];
  });
}

/**
 * Returns the entries of an options object, including the `known` ones that are getters or inherited. `false` counts as
 * no options, so that callers can write `wanted && { ttlMs }`.
 * @param {unknown} options @param {readonly string[]} known @returns {[string, any][]}
 */
export function optionEntries(options, known) {
  if (options === undefined || options === null || options === false) return [];
  const tag = Object.prototype.toString.call(options);
  if (!OPTIONS_TAGS.includes(tag)) {
    throw new TypeError(`options must be an object with named properties, not of type ${tag.slice(8, -1)}`);
  }
  return isLiteral(options) ? Object.entries(options) : [...Object.entries(options), ...hiddenOptions(options, known)];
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
 * @template T @param {T} change @param {unknown} options @param {readonly string[]} known @returns {T}
 */
export function joined(change, options, known) {
  const all = Object.fromEntries(optionEntries(change, known));
  for (const [name, value] of optionEntries(options, known)) {
    if (all[name] === undefined || all[name] === null) all[name] = value;
    else if (value !== undefined && value !== null) throw new TypeError(`option '${name}' is given twice`);
  }
  return /** @type {T} */ (all);
}
