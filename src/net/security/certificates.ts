/**
 * This module loads a certificate, its key and the CA that peers are verified against. They are PEM files, which are
 * reloaded when they change. The old pair stays in use until a new one is complete.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { unwatchFile, watchFile } from 'node:fs';
import { DcacheError } from '../../base/errors.js';
import { errorFields, type Logger } from '../../base/log.js';
import { readSecretFile } from './secret-files.js';

/** The paths of the files. Without `ca`, peers are not asked for a certificate. */
export interface CertificateFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca: string | undefined;
}

export interface CertificateBytes {
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly ca: Buffer | undefined;
}

/**
 * The polling interval. A directory that is mounted into a container is replaced as a whole, without any notification.
 */
const CHECK_INTERVAL_MS = 5_000;
const DAY_MS = 86_400_000;

export class Certificates {
  private readonly files: CertificateFiles;
  private readonly logger: Logger;
  private readonly listeners = new Set<() => void>();
  private readonly check = (): void => this.reload();
  private bytes: CertificateBytes;
  private endsAtMs: number;

  /** Loads the files. Throws CONFIG_INVALID if they cannot be used. */
  constructor(files: CertificateFiles, logger: Logger) {
    this.files = files;
    this.logger = logger;
    this.bytes = readCertificates(files);
    this.endsAtMs = expiryOf(this.bytes);
    for (const path of this.paths) watchFile(path, { interval: CHECK_INTERVAL_MS, persistent: false }, this.check);
  }

  get current(): CertificateBytes {
    return this.bytes;
  }

  /** Returns the days until the first certificate of the chain or the CAs expires; negative afterwards. */
  daysLeft(nowMs: number): number {
    return (this.endsAtMs - nowMs) / DAY_MS;
  }

  /** Calls `listener` after each change. */
  onChanged(listener: () => void): void {
    this.listeners.add(listener);
  }

  close(): void {
    for (const path of this.paths) unwatchFile(path, this.check);
  }

  private get paths(): readonly string[] {
    const { cert, key, ca } = this.files;
    return ca === undefined ? [cert, key] : [cert, key, ca];
  }

  /**
   * Reloads the files. While they are being replaced they may briefly not match; the last file to change triggers
   * another reload.
   */
  reload(): void {
    let bytes: CertificateBytes;
    try {
      bytes = readCertificates(this.files);
    } catch (error) {
      this.logger.warn(errorFields(error), 'the changed certificates are invalid; keeping the previous ones');
      return;
    }
    const isSame = bytes.cert.equals(this.bytes.cert) && sameBytes(bytes.ca, this.bytes.ca);
    if (isSame && bytes.key.equals(this.bytes.key)) return;
    this.bytes = bytes;
    this.endsAtMs = expiryOf(bytes);
    this.logger.info(
      { cert: this.files.cert, daysLeft: Math.floor(this.daysLeft(Date.now())) },
      'certificates reloaded',
    );
    for (const listener of this.listeners) listener();
  }
}

/** Reads and validates the files. Throws CONFIG_INVALID with the file's name and its problem. */
export function readCertificates({ cert, key, ca }: CertificateFiles): CertificateBytes {
  const bytes = { cert: read(cert), key: read(key), ca: ca === undefined ? undefined : read(ca) };
  const [own] = certificatesIn(bytes.cert, cert);
  if (ca !== undefined && bytes.ca !== undefined) certificatesIn(bytes.ca, ca);
  let privateKey;
  try {
    privateKey = createPrivateKey(bytes.key);
  } catch (error) {
    const isEncrypted = /passphrase|password|ENCRYPTED/i.test(`${String(error)} ${bytes.key.toString('latin1')}`);
    const reason = isEncrypted ? 'is encrypted; save it without a passphrase' : 'is not a private key in PEM format';
    throw new DcacheError('CONFIG_INVALID', `${key} ${reason}`, { cause: error });
  }
  if (own?.checkPrivateKey(privateKey) !== true) {
    throw new DcacheError('CONFIG_INVALID', `the key ${key} does not belong to the certificate ${cert}`);
  }
  return bytes;
}

function read(path: string): Buffer {
  return readSecretFile(path, { name: 'a TLS file', code: 'CONFIG_INVALID' });
}

const PEM = /-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----/g;

/**
 * Parses PEM certificates. Throws CONFIG_INVALID if there are none or one is unreadable.
 * @param path The file name for the error message.
 */
export function certificatesIn(bytes: Buffer, path: string): readonly X509Certificate[] {
  const parts = bytes.toString('latin1').match(PEM) ?? [];
  if (parts.length === 0) throw new DcacheError('CONFIG_INVALID', `${path} has no certificate in PEM format`);
  try {
    return parts.map((part) => new X509Certificate(part));
  } catch (error) {
    throw new DcacheError('CONFIG_INVALID', `${path} has a certificate that cannot be read`, { cause: error });
  }
}

function expiryOf({ cert, ca }: CertificateBytes): number {
  const all = [cert, ...(ca === undefined ? [] : [ca])].flatMap((bytes) => certificatesIn(bytes, 'a file'));
  return Math.min(...all.map(({ validTo }) => Date.parse(validTo)));
}

function sameBytes(a: Buffer | undefined, b: Buffer | undefined): boolean {
  return a === undefined || b === undefined ? a === b : a.equals(b);
}
