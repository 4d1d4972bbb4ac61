/**
 * Gives each value that a transaction reports and then replaces a version of its own, so that the Node.js client can
 * batch independent calls (I98). In ecc mode a version is a log index, and a transaction is one entry. The primary
 * therefore logs empty entries before it, whose indexes no stored value ever has.
 */
import { toLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import type { KeyReply, KeyRequest } from './requests.js';

/** Returns whether the client library passes the version in the reply on to its caller. */
export function reportsVersion({ type }: KeyRequest): boolean {
  return type === 'set' || type === 'get' || type === 'inspect';
}

function mayWriteValue(step: KeyRequest): boolean {
  if (step.type === 'overwrite') return step.value.length > 0;
  return step.type === 'set' || step.type === 'increment' || step.type === 'add' || step.type === 'append';
}

/** Returns the most versions that `withStepVersions` uses below that of the transaction. */
export function spareVersionsFor(steps: readonly KeyRequest[]): number {
  if (steps.length > LIMITS.maxBatchedSteps) return 0;
  const values = new Map<string, 'written' | 'reported'>();
  let count = 0;
  for (const step of steps) {
    const name = toLatin1(step.key);
    if (mayWriteValue(step)) {
      if (values.get(name) === 'reported') count++;
      values.set(name, 'written');
    }
    if (reportsVersion(step) && values.has(name)) values.set(name, 'reported');
  }
  return count;
}

/** @param version The version of all values that the transaction has written. The last value of each key keeps it. */
export function withStepVersions(
  steps: readonly KeyRequest[],
  replies: readonly KeyReply[],
  version: number,
): KeyReply[] {
  const renumbered = [...replies];
  const values = new Map<string, { version: number; isReplaced: boolean }>();
  for (let i = steps.length - 1; i >= 0; i--) {
    const [step, reply] = [steps[i], replies[i]];
    if (step === undefined || reply === undefined || !('version' in reply) || reply.version !== version) continue;
    const name = toLatin1(step.key);
    let value = values.get(name) ?? { version, isReplaced: false };
    if (value.isReplaced && reportsVersion(step)) value = { version: value.version - 1, isReplaced: false };
    renumbered[i] = { ...reply, version: value.version };
    value.isReplaced ||= mayWriteValue(step) && (reply.type !== 'set' || reply.applied);
    values.set(name, value);
  }
  return renumbered;
}
