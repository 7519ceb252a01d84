// SPDX-License-Identifier: Apache-2.0
// Node.js can require an ES module, but Jest with its default settings cannot. For Jest, this
// file rewrites the package's imports and exports as it loads them, which saves a build step and a second
// copy of the code. It knows only the forms that lib/ uses, and the modules must not import in a circle.
const { readFileSync } = require('node:fs');
const { dirname, resolve } = require('node:path');

/** @type {Map<string, object>} */
const loaded = new Map();

/** Each line keeps its number, for stack traces. @param {string} source */
function toCommonJs(source) {
  /** @type {string[]} */
  const exported = [];
  const body = source
    .replace(/^import (\{[^}]*\}|\w+) from ('.*');/gm,
      (_, names, from) => `const ${names.replaceAll(' as ', ': ')} = require(${from});`)
    .replace(/^export (\{[^}]*\}) from ('.*');/gm,
      (_, names, from) => `{ const ${names} = require(${from}); Object.assign(exports, ${names.replaceAll('\n', '')}); }`)
    .replace(/^export ((?:async )?(?:function\*?|class|const) (\w+))/gm, (_, declaration, name) => {
      exported.push(name);
      return declaration;
    });
  return `(exports, require) => { 'use strict'; ${body}\nreturn Object.assign(exports, { ${exported} }); }`;
}

/** @param {string} path @returns {object | undefined} */
function rewritten(path) {
  if (!loaded.has(path)) {
    // Unlike node:vm, eval stays in Jest's context, so that a test's Map and Error are also ours.
    const run = globalThis.eval(`${toCommonJs(readFileSync(path, 'utf8'))}\n//# sourceURL=${encodeURI(path)}`);
    loaded.set(path, run({}, (/** @type {string} */ name) =>
      name.startsWith('.') ? rewritten(resolve(dirname(path), name)) : require(name)));
  }
  return loaded.get(path);
}

/**
 * `natively` comes first, so that `require` and `import` share their classes, and bundlers see the module.
 * @param {string} file @param {() => object} natively
 */
exports.load = (file, natively) => {
  try {
    return natively();
  } catch (error) {
    const { name, code } = /** @type {NodeJS.ErrnoException} */ (error);
    if (name !== 'SyntaxError' && code !== 'ERR_REQUIRE_ESM') throw error;
    return rewritten(resolve(__dirname, file));
  }
};
