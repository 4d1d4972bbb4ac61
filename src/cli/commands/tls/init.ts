import { Flags } from '@oclif/core';
import { X509Certificate } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { join, resolve } from 'node:path';
import { DcacheError } from '../../../base/errors.js';
import { readSecretFile } from '../../../net/security/secret-files.js';
import { isNodeId } from '../../../base/ids.js';
import { quoted } from '../../../base/shell-words.js';
import { DEFAULT_ENDPOINT_COUNT, defaultNode } from '../../../core/cluster/default-layout.js';
import { NODE_UNIT } from '../../../net/security/node-security.js';
import { BaseCommand } from '../../base-command.js';
import type { CertificateAndKey, Validity } from '../../certificate-authority.js';
import { programName } from '../../hints/program.js';
import { type FileContent, replaceFiles } from '../../output/output-file.js';

const DAY_MS = 86_400_000;
/** Certificates are backdated by this much to allow for clock skew. */
const BACKDATE_MS = 3_600_000;
const CA_NAME = 'ca';
const CA_DAYS = 3_650;
/** The hosts by which a node is reached from its own machine. */
const LOCAL_HOSTS = ['localhost', '127.0.0.1', '::1'];
const HOST = /^(?:\*\.)?[A-Za-z0-9_](?:[A-Za-z0-9._-]*[A-Za-z0-9])?$/;

/** A node or client that gets a certificate. */
interface Subject {
  readonly name: string;
  readonly hosts: readonly string[];
  readonly isNode: boolean;
}

export default class TlsInit extends BaseCommand {
  static override summary = 'Create a CA and certificates for the nodes and clients of a cluster';
  static override description =
    'Specify each node with the hosts under which peers and clients reach it; the local machine is always ' +
    'included. Existing files are kept, so name a new node to add it. --renew reissues all certificates.';
  static override examples = [
    '<%= config.bin %> tls init',
    '<%= config.bin %> tls init n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3,cache3.example.com',
    '<%= config.bin %> tls init --client shop --client reports',
    '<%= config.bin %> tls init --renew',
  ];
  static override strict = false;
  static override usage = 'tls init [NODE=HOST,...]... [--client NAME]... [--dir DIRECTORY]';
  static override flags = {
    dir: Flags.string({
      description: 'directory for the files',
      env: 'DCACHE_TLS_DIR',
      default: 'tls',
      helpValue: 'DIRECTORY',
    }),
    client: Flags.string({
      description: 'also create a client certificate with this name; repeatable [default: admin]',
      multiple: true,
      multipleNonGreedy: true,
      helpValue: 'NAME',
    }),
    days: Flags.integer({
      description: 'validity period of the certificates',
      env: 'DCACHE_TLS_DAYS',
      default: 365,
      min: 1,
      max: CA_DAYS,
    }),
    renew: Flags.boolean({ description: 'reissue every certificate in the directory' }),
  };

  async run(): Promise<object> {
    const { argv, flags } = await this.parse(TlsInit);
    const { dir, renew } = flags;
    const isNew = !existsSync(join(dir, `${CA_NAME}.pem`));
    const named = [...argv.map((text) => nodeOf(String(text))), ...(flags.client ?? []).map(clientOf)];
    const defaults = isNew && !named.some(({ isNode }) => isNode) ? localNodes() : [];
    const wanted = [...defaults, ...named, ...(isNew && flags.client === undefined ? [clientOf('admin')] : [])];
    const duplicate = wanted.find((subject, i) => wanted.findIndex(({ name }) => name === subject.name) < i);
    if (duplicate !== undefined) {
      const byDefault = flags.client === undefined && !duplicate.isNode;
      const reason = byDefault
        ? 'without --client, the client certificate gets that name'
        : 'each node and client needs a unique name';
      throw new DcacheError('INVALID_ARGUMENT', `${duplicate.name} is named twice: ${reason}`);
    }
    const present = renew ? subjectsIn(dir) : [];
    const subjects = [...present.filter(({ name }) => !wanted.some((other) => other.name === name)), ...wanted];
    if (subjects.length === 0) {
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `${dir} already has its certificates: name a node or --client, or pass --renew`,
      );
    }
    const taken = renew ? undefined : subjects.find(({ name }) => existsSync(join(dir, `${name}.pem`)));
    if (taken !== undefined) {
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `${taken.name} already has a certificate in ${dir}; --renew reissues it`,
      );
    }

    // The import is lazy, because few commands need it.
    const { newCertificateAuthority, signedBy } = await import('../../certificate-authority.js');
    mkdirSync(dir, { recursive: true });
    const ca = isNew ? await newCertificateAuthority('dcache', validFor(CA_DAYS)) : readCa(dir);
    const files = isNew ? filesOf(dir, CA_NAME, ca) : [];
    for (const subject of subjects) {
      files.push(...filesOf(dir, subject.name, await signedBy(ca, { ...subject, validity: validFor(flags.days) })));
    }
    replaceFiles(...files);
    this.log(describeFiles(dir, subjects));
    return { dir, authority: join(dir, `${CA_NAME}.pem`), certificates: subjects };
  }
}

/** Throws INVALID_ARGUMENT if a certificate with this name would overwrite the CA certificate or a key file. */
function checkFile(name: string): void {
  if (name !== CA_NAME && !name.endsWith('-key')) return;
  const reason = `${name}.pem is reserved for ${name === CA_NAME ? 'the CA' : 'a key'}`;
  throw new DcacheError(
    'INVALID_ARGUMENT',
    `"${name}" cannot have a certificate, since ${reason}: choose another name`,
  );
}

/** Parses a node name with its hosts. Throws INVALID_ARGUMENT. */
function nodeOf(text: string): Subject {
  const [name = '', hosts = '', ...rest] = text.split('=');
  if (!isNodeId(name) || rest.length > 0) {
    throw new DcacheError(
      'INVALID_ARGUMENT',
      `"${text}" is not a node with its hosts, like n1=10.0.0.1,cache1.example.com`,
    );
  }
  checkFile(name);
  const given = hosts.split(',').flatMap((host) => (host.trim() === '' ? [] : [host.trim()]));
  const wrong = given.find((host) => isIP(host) === 0 && !HOST.test(host));
  if (wrong !== undefined) {
    throw new DcacheError('INVALID_ARGUMENT', `"${wrong}" is not a host: use a name or an IP address, without a port`);
  }
  return { name, hosts: [...new Set([...given, ...LOCAL_HOSTS])], isNode: true };
}

/** Validates a client name. Throws INVALID_ARGUMENT. */
function clientOf(name: string): Subject {
  if (!/^[A-Za-z0-9_][A-Za-z0-9._@-]*$/.test(name)) {
    throw new DcacheError('INVALID_ARGUMENT', `"${name}" is not a valid client name: use letters, digits and . _ @ -`);
  }
  checkFile(name);
  return { name, hosts: [], isNode: false };
}

function localNodes(): readonly Subject[] {
  return Array.from({ length: DEFAULT_ENDPOINT_COUNT }, (_, i) => nodeOf(defaultNode(i + 1).nodeId));
}

function subjectsIn(dir: string): readonly Subject[] {
  if (!existsSync(dir)) return [];
  const names = readdirSync(dir).flatMap((file) => /^(.+)-key\.pem$/.exec(file)?.[1] ?? []);
  return names
    .filter((name) => name !== CA_NAME && existsSync(join(dir, `${name}.pem`)))
    .map((name) => {
      const { subject, subjectAltName = '' } = new X509Certificate(readFileSync(join(dir, `${name}.pem`)));
      const hosts = subjectAltName.split(', ').flatMap((part) => /^(?:DNS|IP Address):(.+)$/.exec(part)?.[1] ?? []);
      return { name, hosts, isNode: subject.includes(`OU=${NODE_UNIT}`) };
    });
}

/** Reads the CA. Throws INVALID_ARGUMENT if its key is missing, since it cannot sign without one. */
function readCa(dir: string): CertificateAndKey {
  const [cert, key] = [join(dir, `${CA_NAME}.pem`), join(dir, `${CA_NAME}-key.pem`)];
  if (!existsSync(key)) throw new DcacheError('INVALID_ARGUMENT', `the private key of the CA is missing: ${key}`);
  return {
    cert: readFileSync(cert, 'utf8'),
    key: readSecretFile(key, { name: 'the key of the CA', code: 'INVALID_ARGUMENT' }).toString(),
  };
}

function validFor(days: number): Validity {
  const nowMs = Date.now();
  return { from: new Date(nowMs - BACKDATE_MS), to: new Date(nowMs + days * DAY_MS) };
}

/**
 * Returns the key file and the certificate file. A node that reads them while they are being replaced waits until they
 * match.
 */
function filesOf(dir: string, name: string, { cert, key }: CertificateAndKey): FileContent[] {
  return [
    { path: join(dir, `${name}-key.pem`), content: key, mode: 0o600 },
    { path: join(dir, `${name}.pem`), content: cert, mode: 0o644 },
  ];
}

function describeFiles(dir: string, subjects: readonly Subject[]): string {
  const [node] = subjects.filter(({ isNode }) => isNode);
  const [client] = subjects.filter(({ isNode }) => !isNode);
  const file = (name: string): string => quoted(resolve(dir, `${name}.pem`));
  const program = programName();
  const flags = (name: string): string =>
    `--tls-ca ${file(CA_NAME)} --tls-cert ${file(name)} --tls-key ${file(`${name}-key`)}`;
  return [
    `${dir} has certificates for ${subjects.map(({ name }) => name).join(', ')}.`,
    ...(node === undefined ? [] : [`A node:   ${program} node start --id ${node.name} ${flags(node.name)}`]),
    ...(client === undefined ? [] : [`A client: ${program} cluster status ${flags(client.name)}`]),
    `Give each machine its own files and ${CA_NAME}.pem. Keep ${CA_NAME}-key.pem off these machines.`,
  ].join('\n');
}
