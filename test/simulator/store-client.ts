/**
 * A simulated client that sends store requests to one node until that node stops replying. Like the real client
 * (src/client), it retries requests that are definitely not done, and always retries reads.
 */
import { assert } from '../../src/base/assert.js';
import { asDcacheError, type DcacheError, isInternalError } from '../../src/base/errors.js';
import type { Prng } from '../../src/base/prng.js';
import type { KvReply } from '../../src/protocol/replies.js';
import { isWrite, type KvRequest } from '../../src/protocol/requests.js';
import { isScripted } from '../../src/protocol/programs.js';
import { FirstClusterPin } from '../../src/net/grpc/cluster-pin.js';
import { maybeStaged } from './as-staged.js';
import { maybeScripted, pickVariant, type RequestVariant } from './rephrase.js';
import { RequestSender } from './requests.js';
import { SimThread } from './thread.js';
import type { World } from './world.js';
import { orInternalFailure } from './program-failures.js';

/** The last requests must succeed, and a large value takes many of the simulator's tiny steps. */
const HEALED_TIMEOUT_MS = 3_000;
const FIRST_PAUSE_MS = 20;
export const LONGEST_PAUSE_MS = 250;
/** Enough retries for a request to succeed once all faults have healed. */
export const MAX_RETRIES = 400;

export class StoreClient {
  readonly host: string;
  protected readonly world: World;
  protected readonly prng: Prng;
  private readonly thread: SimThread;
  private readonly sender: RequestSender;
  private readonly pin = new FirstClusterPin();
  /** The node addresses that it knows, and the one that it uses. */
  private readonly endpoints = new Set<string>();
  private endpoint: number;

  constructor(world: World, host: string, prng: Prng) {
    this.world = world;
    this.host = host;
    this.prng = prng;
    this.thread = new SimThread(world.time, { clockRate: 1, onDefect: (error) => world.onDefect(host, error) });
    this.sender = new RequestSender(world, { host, thread: this.thread }, prng.fork(), this.pin);
    this.endpoint = prng.below(world.nodes.length);
  }

  /** Never rejects. */
  async send(request: KvRequest, maxRetries = 0, minTimeoutMs = 0): Promise<KvReply | DcacheError> {
    const { parameters, time, healedAtMs } = this.world;
    const timeoutMs = Math.max(
      minTimeoutMs,
      parameters.workload.timeoutMs,
      time.nowMs < healedAtMs ? 0 : HEALED_TIMEOUT_MS,
    );
    let pauseMs = FIRST_PAUSE_MS;
    for (let tried = 0; ; tried++) {
      const address = this.nextAddress();
      try {
        return orInternalFailure(await this.sender.execute(address, request, timeoutMs, false));
      } catch (error) {
        const failure = asDcacheError(error);
        if (isInternalError(failure)) this.world.onDefect(address, error);
        if (!mayRetry(failure, request)) return failure;
        this.endpoint++;
        if (tried >= maxRetries) return failure;
      }
      await this.pause(pauseMs);
      pauseMs = Math.min(LONGEST_PAUSE_MS, pauseMs * 2);
    }
  }

  /** Returns the request itself, or an equivalent one of another kind. */
  variantOf(request: KvRequest): RequestVariant {
    const variant = this.maybeScripted(request) ?? pickVariant(request, this.prng);
    const stages = isScripted(variant.request) && this.prng.chance(1, 8);
    return stages ? { ...variant, request: maybeStaged(this.world, variant.request) } : variant;
  }

  maybeScripted(request: KvRequest): RequestVariant | undefined {
    return maybeScripted(request, this.prng, this.world.parameters.workload.scriptsPercent);
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => void this.thread.after(ms, resolve));
  }

  /** Adds the new addresses of moved nodes. It keeps the old ones, where another cluster may be by now. */
  private nextAddress(): string {
    // The first node that replies identifies the cluster, so until then the client asks its own nodes.
    if (this.pin.id === '') this.endpoints.clear();
    for (const { clientAddress } of this.world.nodes) this.endpoints.add(clientAddress);
    const address = [...this.endpoints][this.endpoint % this.endpoints.size];
    assert(address !== undefined, 'a cluster has a node');
    return address;
  }
}

function mayRetry(error: DcacheError, request: KvRequest): boolean {
  if (error.retryable) return error.outcome === 'not-done';
  return !isWrite(request) && error.outcome === 'unknown';
}
