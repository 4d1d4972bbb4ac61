/**
 * Gives each value that a transaction writes and then replaces a version of its own, so that the Node.js client can
 * batch independent calls (I98). In ecc mode a version is a log index, and a transaction is one entry. The primary
 * therefore logs empty entries before it, whose indexes no stored value ever has.
 */
import { toLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import type { KeyReply } from '../../protocol/replies.js';
import type { KeyRequest } from '../../protocol/requests.js';

function mayWriteValue(step: KeyRequest): boolean {
  if (step.type === 'overwrite') return step.value.length > 0;
  return step.type === 'set' || step.type === 'increment' || step.type === 'add' || step.type === 'append';
}

/** Returns the most versions that `withStepVersions` uses below that of the transaction. */
export function spareVersionsFor(steps: readonly KeyRequest[]): number {
  if (steps.length > LIMITS.maxBatchedSteps) return 0;
  const written = steps.filter(mayWriteValue).map(({ key }) => toLatin1(key));
  return written.length - new Set(written).size;
}

/** @param version The version of all values that the transaction has written. The last value of each key keeps it. */
export function withStepVersions(
  steps: readonly KeyRequest[],
  replies: readonly KeyReply[],
  version: number,
): KeyReply[] {
  const renumbered = [...replies];
  const versions = new Map<string, number>();
  for (let i = steps.length - 1; i >= 0; i--) {
    const [step, reply] = [steps[i], replies[i]];
    if (step === undefined || reply === undefined || !('version' in reply) || reply.version !== version) continue;
    const name = toLatin1(step.key);
    const own = versions.get(name) ?? version;
    renumbered[i] = { ...reply, version: own };
    if (mayWriteValue(step) && (reply.type !== 'set' || reply.applied)) versions.set(name, own - 1);
  }
  return renumbered;
}
