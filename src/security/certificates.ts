/**
 * A certificate with its key and the authority that others are checked against: PEM files, read again when they change. Until a new pair
 * is whole, the old one is used.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync, unwatchFile, watchFile } from 'node:fs';
import { DcacheError, reasonOf } from '../base/errors.js';
import { errorFields, type Logger } from '../base/log.js';

/** Paths. Without `ca`, nobody is asked for a certificate. */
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

/** A folder that is mounted into a container changes as a whole, and tells nobody. */
const LOOK_MS = 5_000;
const DAY_MS = 86_400_000;

export class Certificates {
  private readonly files: CertificateFiles;
  private readonly logger: Logger;
  private readonly listeners = new Set<() => void>();
  private readonly look = (): void => this.readAgain();
  private bytes: CertificateBytes;
  private endsAtMs: number;

  /** Throws CONFIG_INVALID. */
  constructor(files: CertificateFiles, logger: Logger) {
    this.files = files;
    this.logger = logger;
    this.bytes = readCertificates(files);
    this.endsAtMs = endOf(this.bytes);
    for (const path of this.paths) watchFile(path, { interval: LOOK_MS, persistent: false }, this.look);
  }

  get current(): CertificateBytes {
    return this.bytes;
  }

  /** Until the first certificate of the chain or of the authorities ends; negative afterwards. */
  daysLeft(nowMs: number): number {
    return (this.endsAtMs - nowMs) / DAY_MS;
  }

  /** Calls `listener` after each change. */
  onChanged(listener: () => void): void {
    this.listeners.add(listener);
  }

  close(): void {
    for (const path of this.paths) unwatchFile(path, this.look);
  }

  private get paths(): readonly string[] {
    const { cert, key, ca } = this.files;
    return ca === undefined ? [cert, key] : [cert, key, ca];
  }

  /** Files that are being replaced may not belong together for a moment; the last one to change says that again. */
  readAgain(): void {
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
    this.endsAtMs = endOf(bytes);
    this.logger.info(
      { cert: this.files.cert, daysLeft: Math.floor(this.daysLeft(Date.now())) },
      'certificates reloaded',
    );
    for (const listener of this.listeners) listener();
  }
}

/** Throws CONFIG_INVALID, which names the file and what is wrong with it. */
export function readCertificates({ cert, key, ca }: CertificateFiles): CertificateBytes {
  const bytes = { cert: read(cert), key: read(key), ca: ca === undefined ? undefined : read(ca) };
  const [own] = certificatesIn(bytes.cert, cert);
  if (ca !== undefined && bytes.ca !== undefined) certificatesIn(bytes.ca, ca);
  let privateKey;
  try {
    privateKey = createPrivateKey(bytes.key);
  } catch (error) {
    const isLocked = /passphrase|password|ENCRYPTED/i.test(`${String(error)} ${bytes.key.toString('latin1')}`);
    const reason = isLocked ? 'is encrypted; save it without a passphrase' : 'is not a private key in PEM format';
    throw new DcacheError('CONFIG_INVALID', `${key} ${reason}`, { cause: error });
  }
  if (own?.checkPrivateKey(privateKey) !== true) {
    throw new DcacheError('CONFIG_INVALID', `the key ${key} does not belong to the certificate ${cert}`);
  }
  return bytes;
}

function read(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    const reason = reasonOf(error);
    throw new DcacheError('CONFIG_INVALID', `a TLS file cannot be read: ${reason}`, { cause: error });
  }
}

const PEM = /-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----/g;

/** @param path for the message of CONFIG_INVALID, which it throws */
export function certificatesIn(bytes: Buffer, path: string): readonly X509Certificate[] {
  const parts = bytes.toString('latin1').match(PEM) ?? [];
  if (parts.length === 0) throw new DcacheError('CONFIG_INVALID', `${path} has no certificate in PEM format`);
  try {
    return parts.map((part) => new X509Certificate(part));
  } catch (error) {
    throw new DcacheError('CONFIG_INVALID', `${path} has a certificate that cannot be read`, { cause: error });
  }
}

function endOf({ cert, ca }: CertificateBytes): number {
  const all = [cert, ...(ca === undefined ? [] : [ca])].flatMap((bytes) => certificatesIn(bytes, 'a file'));
  return Math.min(...all.map(({ validTo }) => Date.parse(validTo)));
}

function sameBytes(a: Buffer | undefined, b: Buffer | undefined): boolean {
  return a === undefined || b === undefined ? a === b : a.equals(b);
}
