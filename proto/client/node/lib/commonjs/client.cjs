// SPDX-License-Identifier: Apache-2.0
// What `require` gets in place of client.js.
module.exports = require('./load.cjs').load('../client.js', () => require('../client.js'));
