/**
 * Lists every kind of store request and log command, and counts those of a run. The compiler keeps the lists complete,
 * and workloads/catalog.test.ts requires a workload for each.
 */
import { decodeMessage, messageTypeOf } from '../../src/actors/ecc/transactions/messages.js';
import { type EntryVisitor, visitEntry } from '../../src/core/replication/codecs/entry-codec.js';
import type { LoggedWrite } from '../../src/core/store/log/logged-writes.js';
import type { HashChange, KeyRequest, KvRequest } from '../../src/protocol/requests.js';
import { isScripted } from '../../src/protocol/programs.js';

const keysOf = <Name extends string>(all: Record<Name, 0>): readonly Name[] => Object.keys(all) as Name[];

const REQUESTS = keysOf<KvRequest['type']>({
  get: 0,
  inspect: 0,
  scan: 0,
  count: 0,
  set: 0,
  delete: 0,
  expire: 0,
  increment: 0,
  add: 0,
  append: 0,
  overwrite: 0,
  'change-hash': 0,
  transaction: 0,
  flush: 0,
});
const HASH_CHANGES = keysOf<HashChange['type']>({
  set: 0,
  remove: 0,
  increment: 0,
  add: 0,
  edit: 0,
  rename: 0,
  sweep: 0,
});
/** What a Raft log has besides requests. Only earlier releases write `repack`. */
const RAFT_WRITES = keysOf<Exclude<LoggedWrite['type'], KvRequest['type'] | 'repack'>>({
  piece: 0,
  finish: 0,
  execute: 0,
  drop: 0,
  rewrite: 0,
  stage: 0,
  step: 0,
  resolve: 0,
});
const ECC_COMMANDS = keysOf<keyof EntryVisitor>({
  open: 0,
  put: 0,
  move: 0,
  remove: 0,
  override: 0,
  seal: 0,
  release: 0,
  lose: 0,
  clear: 0,
  discard: 0,
  plug: 0,
  drop: 0,
  setDue: 0,
});

export const KINDS = [
  ...REQUESTS.map((name) => `request ${name}` as const),
  ...HASH_CHANGES.map((name) => `hash change ${name}` as const),
  ...RAFT_WRITES.map((name) => `raft write ${name}` as const),
  ...ECC_COMMANDS.map((name) => `ecc command ${name}` as const),
];

export type Kind = (typeof KINDS)[number];

export class SeenKinds {
  /** It also has bulk sets and the types of transaction messages. */
  readonly all = new Set<string>();
  /** What programs have written. In ecc mode no request or log command shows that within one partition. */
  readonly effects = new Set<Kind>();
  /** Learns of each occurrence, with the hosts that are involved. The first of them is where it happens. */
  onKind: ((kind: string, hosts: readonly string[]) => void) | undefined;
  private hosts: readonly string[] = [];
  private readonly visitor: Partial<EntryVisitor> = Object.fromEntries(
    ECC_COMMANDS.map((name) => [name, this.add.bind(this, `ecc command ${name}`)]),
  );

  /** Takes a request that a node has received, or a write of a Raft log. */
  onRequest(request: KvRequest | LoggedWrite, host: string): void {
    const { type } = request;
    this.hosts = [host];
    this.add((REQUESTS as readonly string[]).includes(type) ? `request ${type}` : `raft write ${type}`);
    if (type === 'change-hash') this.add(`hash change ${request.change.type}`);
    if (type !== 'transaction') return;
    if (request.isBulk === true) this.add('bulk set');
    const message = messageTypeOf(request);
    if (message !== undefined) this.add(`message ${message}`);
    const decoded =
      (message === 'prepare' || message === 'decide') && isScripted(request) && decodeMessage(request.script.program);
    if (decoded && 'effects' in decoded) for (const write of decoded.effects.writes) this.onRequest(write, host);
    for (const part of request.requests) this.onRequest(part, host);
  }

  onEffects(writes: readonly KeyRequest[]): void {
    for (const write of writes) if (write.type === 'change-hash') this.effects.add(`hash change ${write.change.type}`);
  }

  onEccEntry(entry: Uint8Array, hosts: readonly string[]): void {
    this.hosts = hosts;
    visitEntry(entry, this.visitor);
  }

  private add(kind: string): void {
    this.all.add(kind);
    this.onKind?.(kind, this.hosts);
  }
}
