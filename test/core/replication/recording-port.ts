/** A port that records the effects that the core requests, for a test to inspect or execute later. */
import type { NodeId } from '../../../src/base/ids.js';
import type { DataMessage, GroupPort } from '../../../src/core/replication/messages.js';

export type Effect =
  | { readonly type: 'send'; readonly to: NodeId; readonly message: DataMessage }
  | { readonly type: 'committed'; readonly position: number; readonly index: number }
  | { readonly type: 'segment-needed'; readonly position: number; readonly number: number }
  | { readonly type: 'replayed' | 'misdirected' | 'lacks-committed' | 'roles-changed' };

export function recordingPort(effects: Effect[]): GroupPort {
  return {
    send: (to, message) => effects.push({ type: 'send', to, message }),
    onCommitted: (position, index) => effects.push({ type: 'committed', position, index }),
    onSegmentNeeded: (position, number) => effects.push({ type: 'segment-needed', position, number }),
    onReplayed: () => effects.push({ type: 'replayed' }),
    onMisdirected: () => effects.push({ type: 'misdirected' }),
    onCommittedMissing: () => effects.push({ type: 'lacks-committed' }),
    onRolesChanged: () => effects.push({ type: 'roles-changed' }),
    onInternalError: ({ error }) => {
      throw error;
    },
  };
}
