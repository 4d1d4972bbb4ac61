/**
 * This module decides whether a node may bring its data directory to MIN_CLUSTER_VERSION, which earlier releases cannot
 * undo (docs/internals/raft.md, I173). A node with an older or empty directory *greets* the members first: it asks for
 * their identities, before it writes anything or listens itself. The module is pure.
 */
import type { ErrorCode } from '../../../base/errors.js';
import { MIN_CLUSTER_VERSION } from '../../../base/features.js';
import { describeBelowMinimum } from '../cluster-version.js';
import type { Founder, NodeIdentity } from './node-identity.js';

export interface Addressee extends Founder {
  /** Whether this is the only known address of a member, so that whatever refuses there is taken for that member. */
  readonly isMember: boolean;
}

/** An address at which no node listens has no answer. */
export interface GreetingAnswers {
  readonly identities: readonly NodeIdentity[];
  readonly refusals: readonly { readonly from: Addressee; readonly code: ErrorCode; readonly message: string }[];
  /** Those that timed out, and so may be busy rather than down. */
  readonly late: readonly Addressee[];
}

/** A member that is starting or stopping may give a misleading answer once, so only repeated answers end the start. */
export const GREETING_ROUNDS = 4;

export type GreetingVerdict =
  | { readonly type: 'start' | 'repeat' }
  | { readonly type: 'exit'; readonly reason: string };

/**
 * @param members The members in the node's log.
 * @param founders The nodes in its flags, which have the newer addresses if the cluster has moved.
 */
export function planGreeting(self: string, members: readonly Founder[], founders: readonly Founder[]): Addressee[] {
  const all = [...members, ...founders].filter(({ nodeId }) => nodeId !== self);
  const distinct = [...new Map(all.map((node) => [node.controlAddress, node])).values()];
  return distinct.map(({ nodeId, controlAddress }) => ({
    nodeId,
    controlAddress,
    isMember:
      members.some((member) => member.nodeId === nodeId) &&
      all.every((other) => other.nodeId !== nodeId || other.controlAddress === controlAddress),
  }));
}

/** @param rounds The answers of each round so far. */
export function judgeGreeting(rounds: readonly GreetingAnswers[]): GreetingVerdict {
  // A timeout revokes nothing, so an earlier refusal holds until a round without one.
  let reason: string | undefined;
  let isConclusive = false;
  for (const answers of rounds) {
    const refusal = refuseUpgrade(answers);
    isConclusive = answers.late.every(({ isMember }) => !isMember) || answers.identities.some(isAtMinimum);
    if (refusal !== undefined || isConclusive) reason = refusal;
  }
  if (reason === undefined && isConclusive) return { type: 'start' };
  if (rounds.length < GREETING_ROUNDS) return { type: 'repeat' };
  return reason === undefined ? { type: 'start' } : { type: 'exit', reason };
}

function isAtMinimum({ clusterId, clusterVersion }: NodeIdentity): boolean {
  return clusterId !== '' && clusterVersion >= MIN_CLUSTER_VERSION;
}

/** Returns why the node must not start, or undefined if it may. */
function refuseUpgrade({ identities, refusals }: GreetingAnswers): string | undefined {
  const members = identities.filter(({ clusterId }) => clusterId !== '');
  const older = members.find(({ newestVersion }) => newestVersion < MIN_CLUSTER_VERSION);
  // A member that is starting states an old version until it has applied its log, so one at the minimum outweighs it.
  if (members.some(isAtMinimum)) {
    if (older === undefined) return undefined;
    return `${older.nodeId} still runs an older release beside upgraded nodes: stop it, and start it with this release`;
  }
  const outdated = older ?? members[0];
  if (outdated !== undefined) return describeBelowMinimum(outdated);
  const refusal = refusals.find(({ from, code }) => from.isMember && code !== 'WRONG_CLUSTER');
  if (refusal === undefined) return undefined;
  const { nodeId, controlAddress } = refusal.from;
  return (
    `${nodeId} at ${controlAddress} may run an older release, and refuses this node (${refusal.message}): ` +
    'correct that, or stop all nodes and then start them with this release'
  );
}
