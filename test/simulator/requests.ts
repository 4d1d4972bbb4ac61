/**
 * Carries client requests over the simulated network, with the outcomes that the real session
 * (grpc/session/session-client.ts) reports. Until a request has been sent, it is definitely not done. After that, a
 * broken connection leaves the outcome of a write unknown. As in a session, both ends verify that they belong to the
 * same cluster.
 */
import type { Forwarder } from '../../src/actors/data/request-router.js';
import type { RpcServer } from '../../src/actors/rpc-server.js';
import { assert } from '../../src/base/assert.js';
import { ByteReader } from '../../src/base/byte-reader.js';
import { ByteWriter } from '../../src/base/byte-writer.js';
import { DcacheError } from '../../src/base/errors.js';
import { LIMITS } from '../../src/base/limits.js';
import type { Prng } from '../../src/base/prng.js';
import { readAnswer, writeAnswer } from '../../src/protocol/codecs/answer-codec.js';
import { readRequest, writeRequest } from '../../src/protocol/codecs/request-codec.js';
import type { Caller, KvReply } from '../../src/protocol/replies.js';
import { isWrite, type KvRequest } from '../../src/protocol/requests.js';
import type { ClusterPin } from '../../src/net/grpc/cluster-pin.js';
import { settle } from '../support/callers.js';
import { call, type CallEndpoint } from './call.js';
import type { Network } from './network.js';

/** A node replies within the request's timeout. This allows for the round trip. */
const GRACE_MS = 100;
/**
 * A request without a deadline waits as long as its link answers keepalives (I89 c). TCP cannot lose its reply and
 * deliver those, so a loss has to end the link.
 */
const LINK_BREAK_MS = 5_000;

export interface RequestListener extends CallEndpoint {
  readonly cluster: string;
  readonly service: Pick<RpcServer, 'checkCluster' | 'checkFounded' | 'topology'>;
  execute(request: KvRequest, timeoutMs: number, forwarded: boolean): Promise<KvReply>;
}

export interface RequestPort {
  readonly host: string;
  readonly listener: RequestListener | undefined;
}

export interface RequestWorld {
  readonly network: Network;
  /** Set by a directed scenario. A forwarded request leaves its host when the promise resolves, and fails if it rejects. */
  readonly holdRequest?: ((host: string, request: KvRequest) => Promise<void>) | undefined;
  requestPort(clientAddress: string): RequestPort;
  onDefect(host: string, error: unknown): void;
  /** Called when a client accepts a node's reply. */
  onAnswered(host: string, by: RequestListener): void;
}

export class RequestSender implements Forwarder {
  private readonly world: RequestWorld;
  private readonly self: CallEndpoint;
  private readonly prng: Prng;
  private readonly pin: ClusterPin;

  constructor(world: RequestWorld, self: CallEndpoint, prng: Prng, pin: ClusterPin) {
    this.world = world;
    this.self = self;
    this.prng = prng;
    this.pin = pin;
  }

  /** Forwards a request from a node to the primary. */
  forward(clientAddress: string, request: KvRequest, timeoutMs: number, caller: Caller): void {
    const { host, thread } = this.self;
    const send = (): void => settle(caller, this.execute(clientAddress, request, timeoutMs, true));
    if (this.world.holdRequest === undefined) send();
    else
      void this.world.holdRequest(host, request).then(
        () => thread.post(send),
        (error: DcacheError) => thread.post(() => caller.onFailure(error)),
      );
  }

  isResponsive(clientAddress: string): boolean {
    const { host, listener } = this.world.requestPort(clientAddress);
    return listener?.thread.paused === false && this.world.network.connects(this.self.host, host);
  }

  async execute(clientAddress: string, request: KvRequest, timeoutMs: number, forwarded: boolean): Promise<KvReply> {
    const { network } = this.world;
    const expectedId = this.pin.id;
    const port = this.world.requestPort(clientAddress);
    const { listener } = port;
    if (listener === undefined || !network.connects(this.self.host, port.host)) {
      return this.notConnected(clientAddress);
    }
    // A lost packet shows as a broken connection, or as no answer at all.
    const breaks = network.losesCalls && this.prng.chance(1, 2);
    const maxWaitMs = !breaks ? timeoutMs + GRACE_MS : Math.min(timeoutMs, network.detectionMs() + 200);
    const answer = await call({
      network,
      from: this.self,
      toHost: port.host,
      // The connection is to this incarnation, not to a later one.
      listener: () => (listener.thread.alive ? listener : undefined),
      serve: async () => {
        if (!isFor(expectedId, listener)) return undefined;
        listener.service.checkFounded(expectedId);
        const result = await listener.execute(forwarded ? viaLink(request) : request, timeoutMs, forwarded);
        return {
          reply: forwarded ? replyViaLink(result) : result,
          listener,
          clusterId: listener.service.topology.current.clusterId,
        };
      },
      timeoutMs: maxWaitMs,
      onTimeout: () =>
        maxWaitMs > timeoutMs
          ? new DcacheError('DEADLINE_EXCEEDED', `${clientAddress} gave no answer within ${timeoutMs} ms`)
          : brokenError(clientAddress, request),
      breaksAfterMs: timeoutMs >= LIMITS.noDeadlineMs ? LINK_BREAK_MS : undefined,
      onBroken: () => brokenError(clientAddress, request),
      onDefect: (error) => this.world.onDefect(port.host, error),
    });
    if (answer === undefined || !this.pin.accepts(answer.clusterId)) {
      throw new DcacheError('UNREACHABLE', `${clientAddress} belongs to another cluster`);
    }
    this.world.onAnswered(this.self.host, answer.listener);
    return answer.reply;
  }

  private notConnected(clientAddress: string): Promise<KvReply> {
    return new Promise((_, reject) => {
      this.self.thread.after(this.world.network.detectionMs(), () =>
        reject(new DcacheError('UNREACHABLE', `${clientAddress} cannot be connected to`)),
      );
    });
  }
}

/** Nodes use the codecs of their links, so that a run notices what those omit or distort. */
function viaLink(request: KvRequest): KvRequest {
  const writer = new ByteWriter();
  writeRequest(writer, request);
  return readRequest(new ByteReader(writer.finish()));
}

function replyViaLink(reply: KvReply): KvReply {
  if (reply.type === 'pinned' || reply.type === 'rejected') return reply;
  const writer = new ByteWriter();
  writeAnswer(writer, reply);
  const answer = readAnswer(new ByteReader(writer.finish()));
  assert(answer.type !== 'failed' && answer.type !== 'by-session', 'a reply is decoded as one');
  return answer;
}

/** Checks the first message of a session. */
function isFor(clusterId: string, { service }: RequestListener): boolean {
  try {
    service.checkCluster(clusterId);
    return true;
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'WRONG_CLUSTER') return false;
    throw error;
  }
}

function brokenError(clientAddress: string, request: KvRequest): DcacheError {
  return isWrite(request)
    ? new DcacheError('OUTCOME_UNKNOWN', `the connection to ${clientAddress} broke; the write may or may not be done`)
    : new DcacheError('UNREACHABLE', `the connection to ${clientAddress} broke`);
}
