/**
 * A forwarding target for tests: a node's client port and data port, in front of a fake cache that holds requests until
 * the test replies.
 */
import { WorkingMemory } from '../../../../src/service/working-memory.js';
import type { DataLinkHandler } from '../../../../src/actors/ecc/ports.js';
import { NULL_LOGGER } from '../../../../src/base/log.js';
import { eventLoopScheduler } from '../../../../src/base/scheduling/scheduler.js';
import type { KvReply } from '../../../../src/protocol/replies.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import { ClientServer } from '../../../../src/net/grpc/client-server.js';
import { LinkForwarder } from '../../../../src/net/grpc/session/link-forwarder.js';
import { openDataLinks, type SocketDataLinks } from '../../../../src/net/protocols/data/data-links.js';
import { ForwardingServer } from '../../../../src/net/protocols/forwarding/forwarding-server.js';
import { MetricsRecorder } from '../../../../src/platform/metrics/recorder.js';
import { NODE_AUTH_CONTEXT } from '../../../../src/service/access.js';
import { FakeCache, NO_ADMIN } from '../../../support/fake-cache.js';
import { PoisoningBufferPool } from '../../../support/poisoning-buffer-pool.js';
import { recordingLogger } from '../../../support/recording-logger.js';
import { FAST, linkSelf, nodeId } from '../data/link-peer.js';
import { InternalErrors } from '../../../../src/service/containment/internal-errors.js';

export interface ReceivedRequest {
  readonly request: KvRequest;
  readonly timeoutMs: number;
  readonly forwarded: boolean;
  readonly resolve: (reply: KvReply) => void;
  readonly reject: (error: unknown) => void;
}

const NO_DATA: DataLinkHandler = {
  onMessages: () => undefined,
  onConnected: () => undefined,
  onDisconnected: () => undefined,
  onIncoming: () => undefined,
  onUnsendable: () => undefined,
};

/** To be called after each test. */
const opened: { close(): unknown }[] = [];
export async function closeNodes(): Promise<void> {
  for (const one of opened.splice(0).reverse()) await one.close();
}

export class TargetNode {
  /** The requests, in the order in which they started. */
  readonly received: ReceivedRequest[] = [];
  /** If it is set, it answers requests at once. */
  answer: ((request: KvRequest) => KvReply | undefined) | undefined;
  forwardingServer: ForwardingServer;
  readonly cache = new FakeCache((request, timeoutMs, forwarded) => this.execute(request, timeoutMs, forwarded));
  readonly memory = this.cache.service.memory;
  private links: SocketDataLinks | undefined;
  private clientServer: ClientServer | undefined;
  private port = 0;

  private constructor() {
    this.forwardingServer = new ForwardingServer(this.cache.service, NULL_LOGGER);
  }

  /**
   * @param advertises Returns the advertised address of the data port, by default the real one. Nodes of an older version
   * advertise none.
   */
  static async open(self = linkSelf('n2'), advertises?: 'nothing' | { readonly address: string }): Promise<TargetNode> {
    const node = new TargetNode();
    node.cache.clusterId = linkSelf('n2').clusterId(); // its client port is always that of the cluster
    opened.push(node);
    node.links = await openDataLinks({
      self,
      handler: NO_DATA,
      onForwarding: (connection, { nodeId: name }) => {
        return node.forwardingServer.accept(connection, { name, authContext: NODE_AUTH_CONTEXT, forwards: true });
      },
      logger: NULL_LOGGER,
      metrics: new MetricsRecorder(),
      timings: FAST,
    });
    const dataAddress = typeof advertises === 'object' ? advertises.address : `127.0.0.1:${node.links.port}`;
    const linkPeer = advertises === 'nothing' ? undefined : { nodeId: nodeId('n2'), dataAddress };
    const { service } = node.cache;
    node.clientServer = new ClientServer(service, NO_ADMIN, NULL_LOGGER, linkPeer);
    node.port = await node.clientServer.listen('127.0.0.1:0');
    return node;
  }

  /** The address of its client port. */
  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  get dataAddress(): string {
    return `127.0.0.1:${this.links?.port}`;
  }

  /** Closes its links as if they had broken. It still accepts new ones. */
  async breakLinks(): Promise<void> {
    const before = this.forwardingServer;
    this.forwardingServer = new ForwardingServer(this.cache.service, NULL_LOGGER);
    await before.close(0);
  }

  async close(): Promise<void> {
    await Promise.all([this.clientServer?.close(0), this.forwardingServer.close(0)]);
    await this.links?.close();
  }

  private execute(request: KvRequest, timeoutMs: number, forwarded: boolean): Promise<KvReply> {
    const reply = this.answer?.(request);
    if (reply !== undefined) return Promise.resolve(reply);
    return new Promise((resolve, reject) => this.received.push({ request, timeoutMs, forwarded, resolve, reject }));
  }
}

/** The forwarding end, on node n1. */
export class ForwardingNode {
  readonly metrics = new MetricsRecorder();
  readonly logger = recordingLogger();
  readonly memory = new WorkingMemory({ scheduler: eventLoopScheduler, buffers: new PoisoningBufferPool() });
  readonly forwarder: LinkForwarder;
  /** The virtual time that has passed. */
  skippedMs = 0;

  constructor(self = linkSelf('n1'), keepaliveMs = FAST.keepaliveMs) {
    const { logger, metrics, memory } = this;
    const scheduler = { ...eventLoopScheduler, nowMs: () => eventLoopScheduler.nowMs() + this.skippedMs };
    this.forwarder = new LinkForwarder({
      onInternalError: new InternalErrors().onRequestError,
      self,
      logger,
      metrics,
      memory,
      scheduler,
      timings: { ...FAST, keepaliveMs },
    });
    opened.push(this.forwarder);
  }

  /** The requests so far, by transport. */
  by(transport: 'link' | 'session'): number {
    return (
      this.metrics.countersOf('forwardedRequests').find(({ labels }) => labels['way'] === transport)?.value.total ?? 0
    );
  }
}
