// SPDX-License-Identifier: Apache-2.0
import js from '@eslint/js';

export default [
  js.configs.recommended,
  // tsc finds undefined names, and knows the globals of Node.js.
  { rules: { 'no-undef': 'off', eqeqeq: 'error', 'prefer-const': 'error' } },
  // Express knows an error handler by its four parameters, so some must stay unused.
  { rules: { 'no-unused-vars': ['error', { argsIgnorePattern: '^_' }] } },
  // These errors explain their cause in words. A `cause` could reveal a token that was given as a file's name.
  { files: ['**/lib/settings.js', '**/lib/tls.js'], rules: { 'preserve-caught-error': 'off' } },
];
