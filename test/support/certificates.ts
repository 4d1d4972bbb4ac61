/** Creates test certificates in the same way as `dcache tls init`. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { newCertificateAuthority, signedBy, type CertificateAndKey } from '../../src/cli/certificate-authority.js';

const DAY_MS = 86_400_000;

export interface CertificateOptions {
  readonly hosts?: readonly string[];
  readonly isNode?: boolean;
  /** The validity from now on. A negative value gives an expired certificate. */
  readonly days?: number;
}

export class TestCa {
  readonly folder = mkdtempSync(join(tmpdir(), 'dcache-tls-'));
  private readonly own: CertificateAndKey;

  private constructor(own: CertificateAndKey) {
    this.own = own;
    writeFileSync(this.ca, own.cert);
  }

  static async make(): Promise<TestCa> {
    const from = new Date(Date.now() - 100 * DAY_MS);
    return new TestCa(await newCertificateAuthority('test', { from, to: new Date(Date.now() + 100 * DAY_MS) }));
  }

  /** Path of its certificate. */
  get ca(): string {
    return join(this.folder, 'ca.pem');
  }

  get caText(): string {
    return this.own.cert;
  }

  sign(name: string, { hosts = [], isNode = false, days = 50 }: CertificateOptions = {}): Promise<CertificateAndKey> {
    const to = Date.now() + days * DAY_MS;
    return signedBy(this.own, {
      name,
      hosts,
      isNode,
      validity: { from: new Date(to - 80 * DAY_MS), to: new Date(to) },
    });
  }

  /** Files of a node on this machine. */
  async files(
    name: string,
    options: CertificateOptions = {},
  ): Promise<{ readonly cert: string; readonly key: string; readonly ca: string }> {
    const { cert, key } = await this.sign(name, { hosts: ['localhost', '127.0.0.1'], isNode: true, ...options });
    const paths = { cert: join(this.folder, `${name}.pem`), key: join(this.folder, `${name}-key.pem`) };
    writeFileSync(paths.key, key);
    writeFileSync(paths.cert, cert);
    return { ...paths, ca: this.ca };
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true });
  }
}
