// SPDX-License-Identifier: Apache-2.0
// TLS: reads a client's certificates, connects, and puts failures into words.
import { X509Certificate, createPrivateKey } from 'node:crypto';
import { closeSync, openSync, readSync, statSync } from 'node:fs';
import { isIP } from 'node:net';
import { isAbsolute, sep } from 'node:path';
import { checkServerIdentity, connect, createSecureContext } from 'node:tls';

const FILE_BYTES_MAX = 1 << 20;
const SIGNED_DATA = Buffer.from('06092a864886f70d010702', 'hex'); // the type of content that begins PKCS #7
const IS_PKCS7 = "is PKCS #7 (.p7b): convert it with 'openssl pkcs7 -print_certs'";
const UNKNOWN_AUTHORITY =
  'has a certificate from an unknown authority: no CA file was given for it, or the chain is incomplete';
const BROKEN_OFF = 'before secure TLS connection'; // Node.js's words for it
const HIDES_ALERTS = 'bun' in process.versions || 'deno' in process.versions;
const REFUSED = 'refused our certificate: check its dates, names and authority';
/** By the code, without the prefixes that differ between versions. @type {Record<string, string>} */
const CERTIFICATE_FAULTS = {
  CERT_HAS_EXPIRED: 'has a certificate that has expired, or whose authority has',
  INVALID_PURPOSE: 'has a certificate for another purpose: check its extended key usage',
  CERT_NOT_YET_VALID: 'has a certificate that is not valid yet: compare the clocks',
  DEPTH_ZERO_SELF_SIGNED_CERT: UNKNOWN_AUTHORITY,
  SELF_SIGNED_CERT_IN_CHAIN: UNKNOWN_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT: UNKNOWN_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNKNOWN_AUTHORITY,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNKNOWN_AUTHORITY,
  CERTIFICATE_REQUIRED: 'requires a client certificate',
  UNKNOWN_CA: 'refused our certificate: it is from an unknown authority',
  CERTIFICATE_EXPIRED: 'refused our certificate: it has expired',
  UNSUPPORTED_CERTIFICATE: 'refused our certificate: it is for another purpose',
  CLOSED_AFTER_HANDSHAKE: 'closed the connection after the handshake: does it require another client certificate?',
  BAD_CERTIFICATE: REFUSED,
  CERTIFICATE_UNKNOWN: REFUSED,
};
/** @type {Record<string, string>} */
const PROTOCOL_FAULTS = {
  WRONG_VERSION_NUMBER: 'does not use TLS: it sent plain text',
  PACKET_LENGTH_TOO_LONG: 'does not use TLS: it sent plain text',
  UNSUPPORTED_PROTOCOL: 'supports neither TLS 1.3 nor TLS 1.2',
  PROTOCOL_VERSION: 'supports neither TLS 1.3 nor TLS 1.2',
};

/** @param {string} path */
function readFile(path) {
  const buffer = Buffer.alloc(FILE_BYTES_MAX + 1);
  let [file, size] = [-1, 0];
  try {
    file = openSync(path, 'r');
    for (let got = 1; got > 0 && size < buffer.length; size += got) {
      got = readSync(file, buffer, size, buffer.length - size, null);
    }
  } catch (error) {
    throw new TypeError(`${path} cannot be read: ${/** @type {Error} */ (error).message}`);
  } finally {
    if (file >= 0) closeSync(file);
  }
  if (size === 0) throw new TypeError(`${path} is empty`);
  if (size > FILE_BYTES_MAX) throw new TypeError(`${path} is larger than 1 MiB`);
  if ([0xfeff, 0xfffe].includes(buffer.readUInt16BE())) {
    throw new TypeError(`${path} is saved as UTF-16: save it as UTF-8`);
  }
  if (buffer.subarray(0, 17).includes(SIGNED_DATA)) throw new TypeError(`${path} ${IS_PKCS7} and '-inform DER'`);
  if (buffer[0] === 0x30 && buffer[1] >= 0x80) {
    throw new TypeError(`${path} is binary (DER or PKCS #12): convert it to PEM`);
  }
  return buffer.toString('latin1', 0, size);
}

/** The blocks with this label, without what editors add. @param {string} text @param {string} label */
function blocksOf(text, label) {
  const form = new RegExp(`-----BEGIN [A-Z0-9 ]*${label}-----.*?(?:-----END [A-Z0-9 ]+-----|$)`, 'gs');
  return (text.match(form) ?? []).map((block) => block.split(/\r\n?|\n/).map((line) => `${line.trim()}\n`).join(''));
}

/** The blocks, which may have settings of trust. @param {string} path @param {string} text */
function certificatesOf(path, text) {
  const blocks = blocksOf(text, 'CERTIFICATE');
  let fault = 'holds no certificate (-----BEGIN CERTIFICATE-----)';
  try {
    if (blocks.map((block) => new X509Certificate(block)).length > 0) return blocks;
  } catch {
    fault = 'has a certificate that is damaged or cut off';
  }
  // Windows labels PKCS #7 as CERTIFICATE, so the content decides.
  for (const [, beginning] of text.matchAll(/-----BEGIN [A-Z0-9 ]+-----\s*([A-Za-z0-9+/]{24})/g)) {
    if (Buffer.from(beginning, 'base64').includes(SIGNED_DATA)) fault = IS_PKCS7;
  }
  throw new TypeError(`${path} ${fault}`);
}

/** @param {string} certificateFile @param {string} keyFile */
function readOwn(certificateFile, keyFile) {
  const text = readFile(certificateFile);
  const chain = certificatesOf(certificateFile, text).map((block) => new X509Certificate(block));
  const [key = ''] = blocksOf(keyFile === certificateFile ? text : readFile(keyFile), 'PRIVATE KEY');
  if (/[ ,]ENCRYPTED/.test(key)) {
    throw new TypeError(`${keyFile} holds a key with a passphrase: remove that with 'openssl pkey'`);
  }
  let parsed;
  try {
    parsed = createPrivateKey(key);
  } catch {
    throw new TypeError(`${keyFile} holds no complete private key (-----BEGIN PRIVATE KEY-----)`);
  }
  if (!chain[0].checkPrivateKey(parsed)) {
    throw new TypeError(`the key in ${keyFile} does not match the certificate in ${certificateFile}`);
  }
  return { cert: chain.join(''), key };
}

/** @param {string[]} paths */
function load([authorities, certificate, key]) {
  if (key && !certificate) throw new TypeError(`the key ${key} is given without its certificate`);
  return createSecureContext({
    minVersion: 'TLSv1.2',
    ...certificate ? readOwn(certificate, key || certificate) : {},
    // The file may have an intermediate authority without its root.
    ...authorities && { ca: certificatesOf(authorities, readFile(authorities)), allowPartialTrustChain: true },
  });
}

/**
 * Returns a stamp that changes when one of the files does. It is undefined if a file is a pipe or the like, which
 * can be read only once.
 * @param {string[]} paths
 */
function stampOf(paths) {
  const facts = paths.filter(Boolean).map((path) => {
    try {
      const status = statSync(path);
      return status.isFile() && [status.ino, status.size, status.ctimeMs, status.mtimeMs];
    } catch {
      return [];
    }
  });
  return facts.every(Boolean) ? JSON.stringify(facts) : undefined;
}

/**
 * A phrase whose subject is the node, and the error's `reason` if waiting will not help.
 * @param {NodeJS.ErrnoException} error @param {string} name @returns {[string, string?]}
 */
function faultOf({ code = '', message }, name) {
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return [`has a certificate for another name than ${name}`, 'certificate'];
  if (message.includes(BROKEN_OFF)) {
    return ['broke off the TLS handshake: is TLS on there, and is it not overloaded?'];
  }
  // An error of a write has OpenSSL's reason only in its message. Bun 1.4 writes it as TLSV1_ALERT_UNKNOWN_CA.
  const words = /SSL routines:[^:]*:([^:]+)/.exec(message)?.[1];
  const fault = words?.replace(/.* alert |.*_ALERT_/, '').toUpperCase().replaceAll(' ', '_') ?? code;
  if (fault in CERTIFICATE_FAULTS) return [CERTIFICATE_FAULTS[fault], 'certificate'];
  if (fault in PROTOCOL_FAULTS) return [PROTOCOL_FAULTS[fault], 'tls'];
  if (words) return [`failed in TLS: ${words}`];
  return /^E[A-Z]+$|^ERR_|^$/.test(code) ? [`failed: ${message}`] : [`has an unusable certificate: ${message}`, 'certificate'];
}

/**
 * Bun 1.3 never calls `checkServerIdentity`, and reports even a failed handshake as complete. This runs before the
 * node's first answer is read, and the token is sent only after that answer.
 * @param {import('node:tls').TLSSocket} socket @param {string} name
 */
function checkPeer(socket, name) {
  const certificate = socket.getPeerCertificate();
  const error = certificate?.raw ? checkServerIdentity(name, certificate) : new Error(BROKEN_OFF);
  if (error) socket.emit('error', error);
  if (error || !HIDES_ALERTS) return;
  const onEnd = () => socket.emit('error', Object.assign(new Error(), { code: 'CLOSED_AFTER_HANDSHAKE' }));
  socket.once('end', onEnd).once('data', () => socket.off('end', onEnd));
}

export class Tls {
  #paths;
  #readAs;
  #context;
  #unusable = ''; // why the changed files are not in use
  #serverName;

  /** A setting that is missing comes from its variable. @param {Record<string, any>} options */
  constructor(options) {
    const [serverName, ...paths] = ['server_name', 'ca_file', 'certificate_file', 'key_file']
      .map((name) => String(options[name] ?? process.env[`SHOAL_${name.toUpperCase()}`] ?? ''));
    this.#serverName = serverName;
    // The program may change its directory before the files are read again.
    this.#paths = paths.map((path) => (!path || isAbsolute(path) ? path : process.cwd() + sep + path));
    this.#readAs = stampOf(paths);
    this.#context = load(paths);
  }

  /** The name that a node's certificate must have. @param {string} host */
  nameFor(host) {
    return (this.#serverName || host).replace(/%.*|\.$/, '');
  }

  /** Unusable files may be halfway through a renewal, so the old ones stay in use. */
  #renew() {
    const stamp = stampOf(this.#paths);
    this.#unusable = '';
    if (!stamp || !this.#readAs || stamp === this.#readAs) return;
    try {
      this.#context = load(this.#paths);
      this.#readAs = stamp;
    } catch (error) {
      this.#unusable = /** @type {Error} */ (error).message;
    }
  }

  /** @param {{host: string, port: number}} address @param {string} name */
  connect(address, name) {
    this.#renew();
    const socket = connect({
      ...address,
      secureContext: this.#context,
      servername: isIP(name) ? undefined : name,
      rejectUnauthorized: true, // also if NODE_TLS_REJECT_UNAUTHORIZED says otherwise
      checkServerIdentity: (_, certificate) => checkServerIdentity(name, certificate),
    }).setNoDelay(true);
    return socket.once('secureConnect', () => checkPeer(socket, name));
  }

  /**
   * A phrase whose subject is the node, and the details for programs.
   * @param {NodeJS.ErrnoException} error @param {string} name @returns {[string, {reason?: string}]}
   */
  failure(error, name) {
    const [phrase, reason] = faultOf(error, name);
    const stale = this.#unusable && reason === 'certificate';
    return [stale ? `${phrase}; our changed files cannot be used: ${this.#unusable}` : phrase, reason ? { reason } : {}];
  }
}
