/**
 * Enrolls a node that has an empty data directory. It polls all founding members for their identities, round after
 * round, until cluster/membership/admission.ts reaches a decision, and then executes that decision.
 */
import { assertNever } from '../../../base/assert.js';
import { DcacheError, UnsafeAddress } from '../../../base/errors.js';
import { isClusterId } from '../../../base/ids.js';
import type { Prng } from '../../../base/prng.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import { detach } from '../../../base/scheduling/detach.js';
import { decideAdmission, type Admission, type PeerAnswer } from '../../../core/cluster/membership/admission.js';
import type { Founder, NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import { HELLO_TIMEOUT_MS, type PeerTransport } from '../ports.js';
import type { Enrollment } from './cluster-identity.js';

const ROUND_MS = 250;
const JOIN_TIMEOUT_MS = 15_000;

export interface FoundingDeps {
  readonly nodeIdentity: () => NodeIdentity;
  readonly founders: readonly Founder[];
  /** Whether this node replaces the member of the same name even though that member had another address. */
  readonly replaces: boolean;
  readonly transport: PeerTransport;
  readonly scheduler: Scheduler;
  /** Adds jitter, so that the rounds of several nodes do not coincide. */
  readonly prng: Prng;
  onEnrollment(enrollment: Enrollment): void;
  /** Called after each inconclusive round. `obstacle` is undefined if the node only has to wait. */
  onProgress(obstacle: string | undefined): void;
  /** Called on an internal error, which terminates the search. */
  onFailure(error: unknown): void;
}

export class Founding {
  private readonly deps: FoundingDeps;
  /** The names of the founding members that replied in the last round, including this node. */
  present: readonly string[];
  joining = false;
  /**
   * The reason why the connection to a reachable founder was refused as unsafe, for the last round and the one before
   * it.
   */
  private unsafe: readonly (string | undefined)[] = [];
  private stopped = false;

  constructor(deps: FoundingDeps) {
    this.deps = deps;
    this.present = [deps.nodeIdentity().nodeId];
  }

  start(): void {
    detach(this.round(), (error: unknown) => this.deps.onFailure(error));
  }

  stop(): void {
    this.stopped = true;
  }

  /** Runs one round. A refusal or a missing reply is reported as an obstacle and retried. Rejects only on a bug. */
  private async round(): Promise<void> {
    let outcome: Enrollment | string | undefined;
    try {
      outcome = await this.tryEnroll(await this.queryPeers());
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error;
      outcome = error.message;
    }
    if (this.stopped) return;
    if (typeof outcome === 'object') {
      this.stopped = true;
      this.deps.onEnrollment(outcome);
      return;
    }
    // A peer that starts or stops may close one connection too, but not two.
    const isUnsafe = this.unsafe.every((message) => message !== undefined);
    this.deps.onProgress(outcome ?? (isUnsafe ? this.unsafe[0] : undefined));
    this.deps.scheduler.after(this.deps.prng.between(ROUND_MS, 2 * ROUND_MS), () => {
      if (!this.stopped) this.start();
    });
  }

  private async queryPeers(): Promise<readonly PeerAnswer[]> {
    const self = this.deps.nodeIdentity();
    const others = this.deps.founders.filter(({ nodeId }) => nodeId !== self.nodeId);
    const unsafe: string[] = [];
    const answers = await Promise.all(
      others.map(async ({ controlAddress }, enrollment): Promise<PeerAnswer | DcacheError | undefined> => {
        try {
          return {
            address: controlAddress,
            nodeIdentity: await this.deps.transport.hello(controlAddress, HELLO_TIMEOUT_MS),
          };
        } catch (error) {
          if (!(error instanceof DcacheError)) throw error;
          if (error instanceof UnsafeAddress) unsafe[enrollment] = error.message;
          return error.code === 'UNREACHABLE' || error.code === 'DEADLINE_EXCEEDED' ? undefined : error;
        }
      }),
    );
    this.unsafe = [Object.values(unsafe)[0], this.unsafe[0]];
    const refusal = answers.find((answer) => answer instanceof DcacheError);
    if (refusal !== undefined) throw refusal;
    return answers.filter((answer): answer is PeerAnswer => answer !== undefined && 'nodeIdentity' in answer);
  }

  /** Returns the enrollment or the obstacle, or undefined if there is neither. */
  private async tryEnroll(answers: readonly PeerAnswer[]): Promise<Enrollment | string | undefined> {
    if (this.stopped) return undefined;
    const self = this.deps.nodeIdentity();
    this.present = [self.nodeId, ...answers.map(({ nodeIdentity }) => nodeIdentity.nodeId)];
    const admission: Admission = decideAdmission(self, this.deps.founders, answers);
    this.joining = admission.type === 'join';
    switch (admission.type) {
      case 'found':
        return {
          type: 'found',
          raftId: admission.raftId,
          founders: this.deps.founders.map((_, enrollment) => enrollment + 1),
        };
      case 'join':
        return this.join(admission.via);
      case 'wait':
        return undefined;
      case 'refused':
        return admission.refusal.message;
      default:
        return assertNever(admission, 'admission');
    }
  }

  /** Follows redirects to the leader, asking each address at most once. */
  private async join(via: readonly string[]): Promise<Enrollment | string> {
    const candidates = [...via];
    const visited = new Set<string>();
    for (let address = candidates.shift(); address !== undefined && !this.stopped; address = candidates.shift()) {
      if (visited.has(address)) continue;
      visited.add(address);
      const answer = await this.deps.transport.join(address, this.deps.replaces, JOIN_TIMEOUT_MS);
      if (answer.type === 'ask-leader') {
        if (answer.controlAddress !== undefined) candidates.unshift(answer.controlAddress);
        continue;
      }
      if (!isClusterId(answer.clusterId)) return `${address} answered with a malformed cluster id`;
      return { type: 'joined', raftId: answer.raftId, founders: answer.founders, clusterId: answer.clusterId };
    }
    return (
      'the cluster has no leader, so it cannot admit a node with an empty data directory. If this node ran ' +
      'before, start it with its old --data-dir'
    );
  }
}
