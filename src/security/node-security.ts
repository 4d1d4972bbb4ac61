/**
 * How a node protects its ports and its connections to the others. Both threads have one, made from the same options.
 *
 * Between nodes there is either a secret that all of them know, or certificates at both ends. Clients see a certificate, if there is one for them.
 */
import type { ConnectionOptions, DetailedPeerCertificate, PeerCertificate, SecureContextOptions } from 'node:tls';
import type { Logger } from '../base/log.js';
import { DcacheError } from '../base/errors.js';
import { Certificates, certificatesIn, readCertificates, type CertificateFiles } from './certificates.js';
import { readClusterSecret } from './cluster-secret.js';
import { PLAIN, TlsDialer, withSecret, type Dialer } from './dialer.js';
import { OPEN_PORT, TlsPortGuard, type PortGuard, type RefusedFor } from './port-guard.js';
import { UNRESTRICTED_IDENTITY, UNAUTHENTICATED_IDENTITY, type Identity } from '../service/access.js';

/** Plain data: it travels to the control thread. */
export interface SecurityOptions {
  /** While plain connections are taken as well, a cluster changes to TLS node by node. */
  readonly takesPlain: boolean;
  /** What clients are shown; undefined: they connect in plain text. */
  readonly clients: CertificateFiles | undefined;
  readonly nodes: NodeProof;
}

export type NodeProof =
  | { readonly by: 'secret'; readonly file: string }
  | {
      readonly by: 'certificate';
      readonly files: CertificateFiles & { readonly ca: string };
      /** Its authority signs for nodes only. Else a certificate says itself that it is one of a node. */
      readonly hasOwnAuthority: boolean;
    };

/** The organizational unit in the certificates of nodes, where their authority signs for clients as well. */
export const NODE_UNIT = 'dcache-node';

/** What the ports and connections of a node need to know of it. */
export type Security = Pick<NodeSecurity, 'dialer' | 'guardNodes' | 'guardClients' | 'daysLeft' | 'close'>;

export const UNPROTECTED: Security = {
  dialer: PLAIN,
  guardNodes: () => OPEN_PORT,
  guardClients: () => OPEN_PORT,
  daysLeft: () => undefined,
  close: () => undefined,
};

/** Whether nobody can pass for a node who is none. */
export function protectsNodes(options: SecurityOptions | undefined): boolean {
  return options !== undefined && !options.takesPlain;
}

export interface SecurityDeps {
  readonly logger: Logger;
  /** To be counted. */
  readonly onRefused: (reason: RefusedFor) => void;
  /** As far as this node knows it, 0 at first. */
  readonly clusterVersion: () => number;
}

/** Throws CONFIG_INVALID when a file cannot be used. @param options undefined where nothing is protected */
export function protect(options: SecurityOptions | undefined, deps: SecurityDeps): Security {
  return options === undefined ? UNPROTECTED : new NodeSecurity(options, deps);
}

/** From which version of the cluster on every node can speak TLS (cluster/cluster-version.ts). */
const TLS_SINCE = 2;

/** What a port speaks. */
export interface PortProtocol {
  /** As TLS calls it; none if it has no name for it. */
  readonly protocols: readonly string[];
  /** What a client that speaks plain text where TLS is wanted can understand. */
  readonly refusal: string;
}

export class NodeSecurity {
  /** To other nodes. */
  readonly dialer: Dialer;
  private readonly options: SecurityOptions;
  private readonly logger: Logger;
  private readonly onRefused: (reason: RefusedFor) => void;
  private readonly secret: Buffer | undefined;
  private readonly ofClients: Certificates | undefined;
  private readonly ofNodes: Certificates | undefined;

  /** Throws CONFIG_INVALID when a file cannot be used. */
  constructor(options: SecurityOptions, { logger, onRefused, clusterVersion }: SecurityDeps) {
    const { nodes, clients, takesPlain } = options;
    this.options = options;
    this.logger = logger;
    this.onRefused = onRefused;
    this.secret = nodes.by === 'secret' ? readClusterSecret(nodes.file) : undefined;
    if (nodes.by === 'certificate' && !nodes.hasOwnAuthority) checkUnit(nodes.files);
    this.ofNodes = nodes.by === 'certificate' ? new Certificates(nodes.files, logger) : undefined;
    this.ofClients = clients && new Certificates(clients, logger);
    this.dialer = new TlsDialer(() => this.dialing, takesPlain ? () => clusterVersion() >= TLS_SINCE : undefined);
  }

  /** For a port that only nodes connect to. */
  guardNodes(protocol: PortProtocol): PortGuard {
    return this.guard(protocol, true, this.options.takesPlain ? UNRESTRICTED_IDENTITY : undefined, () =>
      contextOf([this.ofNodes]),
    );
  }

  /** For a port of clients, on which other nodes forward requests too. */
  guardClients(protocol: PortProtocol): PortGuard {
    const { takesPlain, clients } = this.options;
    const plain = takesPlain ? UNRESTRICTED_IDENTITY : clients === undefined ? UNAUTHENTICATED_IDENTITY : undefined;
    return this.guard(protocol, false, plain, () => contextOf([this.ofClients, this.ofNodes]));
  }

  /** Until the first certificate ends that this node shows or trusts; undefined without certificates. */
  daysLeft(nowMs: number): number | undefined {
    const all = [this.ofClients, this.ofNodes].flatMap((one) => (one === undefined ? [] : [one.daysLeft(nowMs)]));
    return all.length === 0 ? undefined : Math.min(...all);
  }

  /** As the files are now; it is also done by itself. */
  readAgain(): void {
    this.ofClients?.readAgain();
    this.ofNodes?.readAgain();
  }

  close(): void {
    this.ofClients?.close();
    this.ofNodes?.close();
  }

  private get dialing(): ConnectionOptions {
    if (this.secret !== undefined) return withSecret(this.secret);
    return contextOf([this.ofNodes]);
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
    for (const certificates of [this.ofClients, this.ofNodes]) certificates?.onChanged(() => guard.renew());
    return guard;
  }

  private isNodeCertificate(certificate: DetailedPeerCertificate): boolean {
    const { nodes } = this.options;
    if (nodes.by === 'secret') return false;
    if (!nodes.hasOwnAuthority) return hasNodeUnit(certificate);
    const { ca } = this.ofNodes?.current ?? {};
    const authorities = ca === undefined ? [] : certificatesIn(ca, nodes.files.ca);
    return issuersOf(certificate).some((issuer) => authorities.some(({ fingerprint256 }) => fingerprint256 === issuer));
  }
}

function hasNodeUnit({ subject }: PeerCertificate): boolean {
  return [subject.OU ?? []].flat().includes(NODE_UNIT);
}

/** The others would not believe a node without it, and nobody would know why no cluster comes about. Throws CONFIG_INVALID. */
function checkUnit(files: CertificateFiles): void {
  const [own] = certificatesIn(readCertificates(files).cert, files.cert);
  if (own !== undefined && hasNodeUnit(own.toLegacyObject())) return;
  const way =
    `give it the organizational unit ${NODE_UNIT}, as \`dcache tls init\` does, or start the nodes with ` +
    '--node-tls-ca or --cluster-secret-file';
  throw new DcacheError('CONFIG_INVALID', `${files.cert} is not a node certificate: ${way}`);
}

/** The first shows its certificate; the authorities of all are trusted. */
function contextOf(all: readonly (Certificates | undefined)[]): SecureContextOptions {
  const known = all.flatMap((one) => (one === undefined ? [] : [one.current]));
  const ca = known.flatMap((one) => one.ca ?? []);
  return { cert: known[0]?.cert, key: known[0]?.key, ...(ca.length === 0 ? {} : { ca }) };
}

/** Fingerprints from its issuer up to the root, which has issued itself. */
function issuersOf(certificate: DetailedPeerCertificate): readonly string[] {
  const found: string[] = [];
  let issuer: DetailedPeerCertificate | undefined = certificate.issuerCertificate;
  while (issuer !== undefined && !found.includes(issuer.fingerprint256)) {
    found.push(issuer.fingerprint256);
    issuer = issuer.issuerCertificate;
  }
  return found;
}
