// SPDX-License-Identifier: Apache-2.0
// Reads a client's settings from its arguments, a URL or the environment.
import { closeSync, openSync, readSync } from 'node:fs';
import { holdsSecret, splitAddress } from './layout.js';
import { toLevel } from './levels.js';

const PORT = 7401;
const REGIONS_MAX = 5;
const REGION_BYTES_MAX = 31;
const ZONE_BYTES_MAX = 63;
const TOKEN_FILE_BYTES_MAX = 1 << 16;
const BYTE_ORDER_MARKS = new Map([[0xfeff, 'utf-16be'], [0xfffe, 'utf-16le']]);
const URL_FORM = /^shoals?:\/\/(?:([^/?#]*)@)?([^/?#@]+)\/?(?:\?([^#@]*))?$/i;
const SECURE = /^\s*shoals:\/\//i;

/** Whether any of them is named shoals://. @param {string | readonly string[]} [nodes] */
export function asksForTls(nodes = process.env.SHOAL_NODES ?? '') {
  return (typeof nodes === 'string' ? nodes.split(',') : nodes).some((node) => SECURE.test(node));
}

/** @param {string | readonly string[]} nodes */
export function parseNodes(nodes) {
  const listed = typeof nodes === 'string' ? nodes.split(',') : nodes;
  const addresses = listed.map((address) => address.replace(SECURE, '').trim()).filter(Boolean);
  if (addresses.some((address) => /[/@?]/.test(address))) {
    throw new TypeError('nodes are written HOST:PORT or shoals://HOST:PORT; for a URL, use Client.fromUrl');
  }
  if (addresses.length === 0) throw new TypeError('name at least one node, as HOST:PORT');
  addresses.forEach(splitAddress);
  return addresses;
}

/** @param {string} nodes */
function withPorts(nodes) {
  return parseNodes(nodes.split(',').map((host) => host.trim().replace(/^shoals?:\/\//i, '')).filter(Boolean)
    .map((host) => /:[^\]]*$/.test(host) ? host : `${host}:${PORT}`));
}

/** The nodes, and the options of a client. No message shows the token. @param {string | URL} url */
export function parseUrl(url) {
  const match = URL_FORM.exec(String(url).trim());
  if (!match) {
    throw new TypeError('a URL is written shoal://[TOKEN@]HOST[:PORT][,HOST[:PORT]...][?NAME=VALUE], ' +
      'or shoals://... for TLS');
  }
  /** @type {import('../index.js').ClientOptions} */
  const options = match[1] ? { token: decodeURIComponent(match[1]) } : {};
  const settings = new URLSearchParams(match[3]);
  for (const [name, value] of settings) {
    if (name === 'cluster_id') {
      options.clusterId = value;
    } else if (['region', 'failover', 'zone', 'consistency'].includes(name)) {
      Object.assign(options, { [name]: value });
    } else if (name !== 'timeout_ms') {
      throw new TypeError(`the URL has an unknown setting '${name}'; known: ` +
        'cluster_id, consistency, failover, region, timeout_ms, zone');
    } else if (/^\d+$/.test(value)) {
      options.timeoutMs = Number(value);
    } else {
      throw new TypeError(`timeout_ms in the URL must be a number, not '${value}'`);
    }
    if (value !== settings.get(name)) throw new TypeError(`the URL has several values for ${name}; give only one`);
  }
  return { nodes: withPorts(decodeURIComponent(match[2])), options, tls: SECURE.test(match[0]) };
}

export function environmentNamesNodes() {
  return Boolean(process.env.SHOAL_NODES?.trim());
}

export function defaultNodes() {
  try {
    return withPorts(process.env.SHOAL_NODES?.trim() || '127.0.0.1');
  } catch (error) {
    throw new TypeError(`SHOAL_NODES: ${/** @type {Error} */ (error).message}`);
  }
}

/** @param {string | string[]} region @param {string | string[]} failover */
export function parseRegions(region = process.env.SHOAL_CLIENT_REGION ?? '',
  failover = process.env.SHOAL_FAILOVER ?? '') {
  const [home, others] = [region, failover]
    .map((names) => String(names).split(',').map((name) => name.trim()).filter(Boolean));
  if (home.length > 1 || others.length > REGIONS_MAX ||
      [...home, ...others].some((name) => Buffer.byteLength(name) > REGION_BYTES_MAX || /\p{Cc}/u.test(name))) {
    throw new TypeError(`a client has one region and at most ${REGIONS_MAX} for failover, each with a name of ` +
      `1 to ${REGION_BYTES_MAX} bytes`);
  }
  return { home: home[0] ?? '', failover: others };
}

/** Empty: the client prefers no zone. @param {unknown} zone */
export function parseZone(zone = process.env.SHOAL_CLIENT_ZONE ?? '') {
  if (typeof zone !== 'string') throw new TypeError(`option 'zone' cannot be ${typeof zone}`);
  const name = zone.trim();
  if (Buffer.byteLength(name) > ZONE_BYTES_MAX || /\p{Cc}/u.test(name)) {
    throw new TypeError(`the name of a zone has at most ${ZONE_BYTES_MAX} bytes, all printable`);
  }
  return name;
}

export function defaultLevel() {
  const word = process.env.SHOAL_CLIENT_CONSISTENCY?.trim();
  try {
    return word ? toLevel(word) : undefined;
  } catch (error) {
    throw new TypeError(`SHOAL_CLIENT_CONSISTENCY: ${/** @type {Error} */ (error).message}`);
  }
}

/** @param {string} path */
function readText(path) {
  const [file, buffer] = [openSync(path, 'r'), Buffer.alloc(TOKEN_FILE_BYTES_MAX)];
  try {
    const size = readSync(file, buffer);
    return new TextDecoder(BYTE_ORDER_MARKS.get(buffer.readUInt16BE()) ?? 'utf-8').decode(buffer.subarray(0, size));
  } finally {
    closeSync(file);
  }
}

export function defaultToken() {
  const path = process.env.SHOAL_TOKEN_FILE;
  if (!path) return undefined;
  try {
    const token = readText(path).split(/[\r\n]/).map((line) => line.trim())
      .find((line) => line && !line.startsWith('#')) ?? '';
    if (token.includes('\0')) {
      throw new Error('it holds no token, but a NUL byte, as UTF-16 without a byte order mark does; save it as UTF-8');
    }
    if (/[^ -~]/.test(token)) throw new Error('it holds no token, but a character that is not printable ASCII');
    // Another file may be named by mistake. Its content, such as the cluster key, must not be sent.
    if (/^[!-~]{1,63}\.[!-~]+$/.test(token)) return token;
    throw new Error("it holds no token, as 'shoald --make-token NAME' prints it");
  } catch (error) {
    if (holdsSecret(path)) {
      throw new TypeError('SHOAL_TOKEN_FILE must name a file that holds the token, not the token itself');
    }
    const { code, message } = /** @type {NodeJS.ErrnoException} */ (error);
    const cure = code === 'EACCES' && process.geteuid
      ? `; this program runs as user ${process.geteuid()}, so give the file to that user (chown)` : '';
    throw new TypeError(`SHOAL_TOKEN_FILE: ${path}: ${message}${cure}`);
  }
}
