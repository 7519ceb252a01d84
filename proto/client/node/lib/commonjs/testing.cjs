// SPDX-License-Identifier: Apache-2.0
// What `require` gets in place of testing.js.
module.exports = require('./load.cjs').load('../testing.js', () => require('../testing.js'));
