/**
 * This module protects a node's ports and its connections to other nodes. Both threads have an instance, created from
 * the same options.
 *
 * Nodes authenticate each other either with a shared secret or with certificates at both ends. Clients are shown a
 * certificate if one is configured for them.
 */
import type { ConnectionOptions, DetailedPeerCertificate, PeerCertificate, SecureContextOptions } from 'node:tls';
import { DcacheError } from '../../base/errors.js';
import type { Logger } from '../../base/log.js';
import { UNRESTRICTED_IDENTITY, UNAUTHENTICATED_IDENTITY, type Identity } from '../../service/access.js';
import { Certificates, certificatesIn, readCertificates, type CertificateFiles } from './certificates.js';
import { deriveKey } from './cluster-secret.js';
import { clusterSecretIn, readSecretFile } from './secret-files.js';
import { PLAIN, TlsDialer, withSecret, type Dialer } from './dialer.js';
import { OPEN_PORT, TlsPortGuard, type PortGuard, type RefusalReason } from './port-guard.js';

/** The security options. They are plain data because they are sent to the control thread. */
export interface SecurityOptions {
  /** Whether plain connections are accepted too, which lets a cluster switch to TLS node by node. */
  readonly takesPlain: boolean;
  /** The certificate that is presented to clients, or undefined if they connect in plain text. */
  readonly clients: CertificateFiles | undefined;
  readonly nodes: NodeAuth;
}

export type NodeAuth =
  | { readonly by: 'secret'; readonly file: string }
  | {
      readonly by: 'certificate';
      readonly files: CertificateFiles & { readonly ca: string };
      /**
       * Whether the CA signs only node certificates. Otherwise a certificate must itself state that it belongs to a
       * node.
       */
      readonly hasOwnAuthority: boolean;
    };

/** The organizational unit that marks a node certificate when the CA also signs client certificates. */
export const NODE_UNIT = 'dcache-node';

/** The part of NodeSecurity that a node's ports and connections need. */
export type Security = Pick<NodeSecurity, 'dialer' | 'guardNodes' | 'guardClients' | 'daysLeft' | 'close'>;

export const UNPROTECTED: Security = {
  dialer: PLAIN,
  guardNodes: () => OPEN_PORT,
  guardClients: () => OPEN_PORT,
  daysLeft: () => undefined,
  close: () => undefined,
};

/** Returns whether it is impossible to impersonate a node. */
export function protectsNodes(options: SecurityOptions | undefined): boolean {
  return options !== undefined && !options.takesPlain;
}

export interface SecurityDeps {
  readonly logger: Logger;
  /** Called for each refused connection, so that it can be counted. */
  readonly onRefused: (reason: RefusalReason) => void;
}

/**
 * Creates a node's security. Throws CONFIG_INVALID if a file cannot be used.
 * @param options The options, or undefined if nothing is protected.
 */
export function createSecurity(options: SecurityOptions | undefined, deps: SecurityDeps): Security {
  return options === undefined ? UNPROTECTED : new NodeSecurity(options, deps);
}

/** Describes the protocol of a port. */
export interface PortProtocol {
  /** The protocol's ALPN names, or none if it has no such name. */
  readonly protocols: readonly string[];
  /** A refusal that a plain-text client can understand when TLS is required. */
  readonly refusal: string;
}

export class NodeSecurity {
  /** The dialer for connections to other nodes. */
  readonly dialer: Dialer;
  private readonly options: SecurityOptions;
  private readonly logger: Logger;
  private readonly onRefused: (reason: RefusalReason) => void;
  private readonly secret: Buffer | undefined;
  private readonly clientCertificates: Certificates | undefined;
  private readonly nodeCertificates: Certificates | undefined;

  /** Throws CONFIG_INVALID if a file cannot be used. */
  constructor(options: SecurityOptions, { logger, onRefused }: SecurityDeps) {
    const { nodes, clients, takesPlain } = options;
    this.options = options;
    this.logger = logger;
    this.onRefused = onRefused;
    this.secret = nodes.by === 'secret' ? readClusterSecret(nodes.file) : undefined;
    if (nodes.by === 'certificate' && !nodes.hasOwnAuthority) checkUnit(nodes.files);
    this.nodeCertificates = nodes.by === 'certificate' ? new Certificates(nodes.files, logger) : undefined;
    this.clientCertificates = clients && new Certificates(clients, logger);
    this.dialer = new TlsDialer(() => this.dialing, takesPlain);
  }

  /** Returns the guard for a port that only nodes connect to. */
  guardNodes(protocol: PortProtocol): PortGuard {
    return this.guard(protocol, true, this.options.takesPlain ? UNRESTRICTED_IDENTITY : undefined, () =>
      contextOf([this.nodeCertificates]),
    );
  }

  /** Returns the guard for a client port, on which other nodes also forward requests. */
  guardClients(protocol: PortProtocol): PortGuard {
    const { takesPlain, clients } = this.options;
    const plain = takesPlain ? UNRESTRICTED_IDENTITY : clients === undefined ? UNAUTHENTICATED_IDENTITY : undefined;
    return this.guard(protocol, false, plain, () => contextOf([this.clientCertificates, this.nodeCertificates]));
  }

  /**
   * Returns the days until the first certificate that this node presents or trusts expires, or undefined if there are
   * none.
   */
  daysLeft(nowMs: number): number | undefined {
    const all = [this.clientCertificates, this.nodeCertificates].flatMap((one) =>
      one === undefined ? [] : [one.daysLeft(nowMs)],
    );
    return all.length === 0 ? undefined : Math.min(...all);
  }

  /** Reloads the certificate files, which also happens automatically. */
  reload(): void {
    this.clientCertificates?.reload();
    this.nodeCertificates?.reload();
  }

  close(): void {
    this.clientCertificates?.close();
    this.nodeCertificates?.close();
  }

  private get dialing(): ConnectionOptions {
    if (this.secret !== undefined) return withSecret(this.secret);
    return contextOf([this.nodeCertificates]);
  }

  private guard(
    { protocols, refusal }: PortProtocol,
    onlyNodes: boolean,
    plain: Identity | undefined,
    context: () => SecureContextOptions,
  ): PortGuard {
    const guard = new TlsPortGuard({
      protocols,
      refusal,
      onlyNodes,
      plain,
      context,
      secret: this.secret,
      isNodeCertificate: (certificate) => this.isNodeCertificate(certificate),
      logger: this.logger,
      onRefused: this.onRefused,
    });
    for (const certificates of [this.clientCertificates, this.nodeCertificates])
      certificates?.onChanged(() => guard.renew());
    return guard;
  }

  private isNodeCertificate(certificate: DetailedPeerCertificate): boolean {
    const { nodes } = this.options;
    if (nodes.by === 'secret') return false;
    if (!nodes.hasOwnAuthority) return hasNodeUnit(certificate);
    const { ca } = this.nodeCertificates?.current ?? {};
    const authorities = ca === undefined ? [] : certificatesIn(ca, nodes.files.ca);
    return issuersOf(certificate).some((issuer) => authorities.some(({ fingerprint256 }) => fingerprint256 === issuer));
  }
}

function hasNodeUnit({ subject }: PeerCertificate): boolean {
  return [subject.OU ?? []].flat().includes(NODE_UNIT);
}

/**
 * Throws CONFIG_INVALID if the certificate lacks the node unit. Other nodes would reject it, and it would be unclear
 * why no cluster forms.
 */
function checkUnit(files: CertificateFiles): void {
  const [own] = certificatesIn(readCertificates(files).cert, files.cert);
  if (own !== undefined && hasNodeUnit(own.toLegacyObject())) return;
  const remedy =
    `give it the organizational unit ${NODE_UNIT}, as \`dcache tls init\` does, or start the nodes with ` +
    '--node-tls-ca or --cluster-secret-file';
  throw new DcacheError('CONFIG_INVALID', `${files.cert} is not a node certificate: ${remedy}`);
}

/** Builds a TLS context that presents the first entry's certificate and trusts the CAs of all entries. */
function contextOf(all: readonly (Certificates | undefined)[]): SecureContextOptions {
  const known = all.flatMap((one) => (one === undefined ? [] : [one.current]));
  const ca = known.flatMap((one) => one.ca ?? []);
  return { cert: known[0]?.cert, key: known[0]?.key, ...(ca.length === 0 ? {} : { ca }) };
}

/** Returns the fingerprints of the chain from the certificate's issuer up to the self-signed root. */
function issuersOf(certificate: DetailedPeerCertificate): readonly string[] {
  const found: string[] = [];
  let issuer: DetailedPeerCertificate | undefined = certificate.issuerCertificate;
  while (issuer !== undefined && !found.includes(issuer.fingerprint256)) {
    found.push(issuer.fingerprint256);
    issuer = issuer.issuerCertificate;
  }
  return found;
}

function readClusterSecret(path: string): Buffer {
  const file = readSecretFile(path, { name: 'the cluster secret', code: 'CONFIG_INVALID' });
  return deriveKey(clusterSecretIn(file), path);
}
