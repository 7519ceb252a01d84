// SPDX-License-Identifier: Apache-2.0
// TLS: reads a client's certificates, connects, and puts failures into words.
import { X509Certificate, createPrivateKey } from 'node:crypto';
import { closeSync, openSync, readSync } from 'node:fs';
import { isIP } from 'node:net';
import { checkServerIdentity, connect, createSecureContext } from 'node:tls';

const FILE_BYTES_MAX = 1 << 20;
const UNKNOWN_AUTHORITY =
  'has a certificate from an unknown authority: no CA file was given for it, or the chain is incomplete';
/** @type {Record<string, string>} */
const FAULTS = {
  CERT_HAS_EXPIRED: 'has a certificate that has expired',
  CERT_NOT_YET_VALID: 'has a certificate that is not valid yet: compare the clocks',
  DEPTH_ZERO_SELF_SIGNED_CERT: UNKNOWN_AUTHORITY,
  SELF_SIGNED_CERT_IN_CHAIN: UNKNOWN_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT: UNKNOWN_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNKNOWN_AUTHORITY,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNKNOWN_AUTHORITY,
  ERR_SSL_WRONG_VERSION_NUMBER: 'does not use TLS: it sent plain text',
  ERR_SSL_PACKET_LENGTH_TOO_LONG: 'does not use TLS: it sent plain text',
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED: 'requires a client certificate',
  ERR_SSL_TLSV1_ALERT_UNKNOWN_CA: 'refused our certificate: it is from an unknown authority',
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED: 'refused our certificate: it has expired',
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
  if (size > FILE_BYTES_MAX) throw new TypeError(`${path} is larger than 1 MiB`);
  if ([0xfeff, 0xfffe].includes(buffer.readUInt16BE())) {
    throw new TypeError(`${path} is saved as UTF-16: save it as UTF-8`);
  }
  return buffer.toString('latin1', 0, size);
}

/** The blocks with this label, without what editors add. @param {string} path @param {string} label */
function readPem(path, label) {
  const form = new RegExp(`-----BEGIN [A-Z ]*${label}-----.*?(?:-----END [A-Z ]+-----|$)`, 'gs');
  const blocks = readFile(path).match(form);
  if (!blocks) {
    throw new TypeError(`${path} holds no ${label.toLowerCase()} in PEM (-----BEGIN ${label}-----)`);
  }
  return blocks.map((block) => block.split('\n').map((line) => `${line.trim()}\n`).join(''));
}

/** @param {string} path */
function readCertificates(path) {
  return readPem(path, 'CERTIFICATE').map((block) => {
    try {
      return new X509Certificate(block);
    } catch {
      throw new TypeError(`${path} has a certificate that is damaged or cut off`);
    }
  });
}

/** @param {string} certificateFile @param {string} keyFile */
function readOwn(certificateFile, keyFile) {
  const chain = readCertificates(certificateFile);
  const [key] = readPem(keyFile, 'PRIVATE KEY');
  let parsed;
  try {
    parsed = createPrivateKey(key);
  } catch {
    throw new TypeError(`${keyFile} holds a key that is damaged or has a passphrase`);
  }
  if (!chain[0].checkPrivateKey(parsed)) {
    throw new TypeError(`the key in ${keyFile} does not match the certificate in ${certificateFile}`);
  }
  return { cert: chain.join(''), key };
}

export class Tls {
  #context;
  #serverName;

  /** A setting that is missing comes from its variable. @param {Record<string, any>} options */
  constructor(options) {
    const [authorities, certificate, key, serverName] =
      ['ca_file', 'certificate_file', 'key_file', 'server_name']
        .map((name) => String(options[name] ?? process.env[`SHOAL_${name.toUpperCase()}`] ?? ''));
    if (key && !certificate) throw new TypeError(`the key ${key} is given without its certificate`);
    this.#serverName = serverName;
    this.#context = createSecureContext({
      minVersion: 'TLSv1.2',
      ca: authorities ? readCertificates(authorities).map(String) : undefined,
      ...certificate ? readOwn(certificate, key || certificate) : {},
    });
  }

  /** The name that a node's certificate must have. @param {string} host */
  nameFor(host) {
    return this.#serverName || host.replace(/%.*|\.$/, '');
  }

  /** @param {{host: string, port: number}} address @param {string} name */
  connect(address, name) {
    return connect({
      ...address,
      secureContext: this.#context,
      servername: isIP(name) ? undefined : name,
      rejectUnauthorized: true, // also if NODE_TLS_REJECT_UNAUTHORIZED says otherwise
      checkServerIdentity: (_, certificate) => checkServerIdentity(name, certificate),
    }).setNoDelay(true);
  }
}

/** A phrase whose subject is the node. @param {NodeJS.ErrnoException} error @param {string} name */
export function tlsFailure({ code = '', message }, name) {
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return `has a certificate for another name than ${name}`;
  if (message.includes('wrong version number')) return FAULTS.ERR_SSL_WRONG_VERSION_NUMBER;
  if (message.includes('before secure TLS connection')) {
    return 'broke off the TLS handshake: is TLS on there, and is it not overloaded?';
  }
  return FAULTS[code] ?? `failed: ${code || message}`;
}
