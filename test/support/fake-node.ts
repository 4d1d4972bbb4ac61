/** A fake node's client port: the real gRPC server in front of a cache whose replies the test supplies. */
import { DcacheError } from '../../src/base/errors.js';
import { NULL_LOGGER } from '../../src/base/log.js';
import type { KvReply } from '../../src/protocol/replies.js';
import { isBulkSet, type KvRequest, type SetRequest } from '../../src/protocol/requests.js';
import { ClientServer } from '../../src/net/grpc/client-server.js';
import type { ScrubRun } from '../../src/service/scrub-run.js';
import type { Topology } from '../../src/service/topology.js';
import { FakeCache, NO_ADMIN } from './fake-cache.js';

export type Answer = (request: KvRequest, timeoutMs: number) => Promise<KvReply> | KvReply;

export class FakeNode {
  /** In the order in which they arrived. */
  readonly received: KvRequest[] = [];
  answer: Answer;
  scrubs: () => ScrubRun = () => {
    throw new DcacheError('INVALID_ARGUMENT', 'there is nothing to scrub');
  };
  readonly cache = new FakeCache((request, timeoutMs) => this.execute(request, timeoutMs));
  private readonly server: ClientServer;
  private port = 0;

  private constructor(answer: Answer) {
    this.answer = answer;
    const admin = { ...NO_ADMIN, scrub: () => this.scrubs() };
    this.server = new ClientServer(this.cache.service, admin, NULL_LOGGER);
  }

  static async start(answer: Answer): Promise<FakeNode> {
    const node = new FakeNode(answer);
    node.port = await node.server.listen('127.0.0.1:0');
    return node;
  }

  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  get sessions(): number {
    return this.cache.sessions;
  }

  /** Closes everything at once, as when a process is killed. */
  kill(): Promise<void> {
    return this.server.close(0);
  }

  setTopology(topology: Topology): void {
    this.cache.setTopology(topology);
  }

  /** Its own address, if the topology does not give it. */
  set clusterId(clusterId: string) {
    this.cache.clusterId = clusterId;
  }

  /** The reason that health checks report for not serving. It answers requests anyway. */
  set notServingReason(reason: string | undefined) {
    this.cache.notServing = reason;
  }

  private execute(request: KvRequest, timeoutMs: number): Promise<KvReply> {
    this.received.push(request);
    return Promise.resolve().then(() => this.answer(request, timeoutMs));
  }
}

/** Answers sets and gets from a Map, as a cache would. */
export function mapAnswers(values = new Map<string, Uint8Array>()): Answer {
  let version = 0;
  return (request) => {
    if (isBulkSet(request)) {
      for (const { key, value } of request.requests as SetRequest[]) values.set(Buffer.from(key).toString(), value);
      return { type: 'transaction', replies: [{ type: 'set', applied: true, version: ++version, old: null }] };
    }
    switch (request.type) {
      case 'get':
        return { type: 'get', value: values.get(Buffer.from(request.key).toString()) ?? null, version };
      case 'set':
        values.set(Buffer.from(request.key).toString(), request.value);
        return { type: 'set', applied: true, version: ++version, old: null };
      case 'count':
        return { type: 'count', keys: values.size };
      default:
        throw new DcacheError('INVALID_ARGUMENT', `a ${request.type} is not part of this test`);
    }
  };
}
