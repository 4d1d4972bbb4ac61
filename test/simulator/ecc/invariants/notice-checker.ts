/**
 * Checks I155 a on the messages that one incarnation sends: an Append announces the commit of every seal, release and
 * plug. A notice gets no reply and may be held back, so it must never be the first to do so.
 */
import { visitEntry } from '../../../../src/core/replication/codecs/entry-codec.js';
import type { DataMessage } from '../../../../src/core/replication/messages.js';

interface Sent {
  /** The highest indexes of an entry and of a commit in an Append. */
  lastIndex: number;
  commitIndex: number;
  /** The awaited entries above `commitIndex`, in ascending order. */
  awaited: number[];
}

export class NoticeChecker {
  private readonly fail: (invariant: string, details: string) => void;
  /** By receiver, partition and epoch. */
  private readonly sent = new Map<string, Sent>();

  constructor(fail: (invariant: string, details: string) => void) {
    this.fail = fail;
  }

  onSend(to: string, message: DataMessage): void {
    if (message.type !== 'commit-notice' && (message.type !== 'append' || message.joinIndex > 0)) return;
    const name = `${to}, partition ${message.group}.${message.position} in epoch ${message.epoch}`;
    const sent = this.sent.get(name) ?? { lastIndex: 0, commitIndex: 0, awaited: [] };
    this.sent.set(name, sent);
    if (message.type === 'commit-notice') {
      const [index = Infinity] = sent.awaited;
      if (index <= message.commitIndex)
        this.fail('I155 a: an Append announces the commit of a seal, release or plug', `entry ${index} to ${name}`);
      return;
    }
    for (const { index, bytes } of message.entries) {
      if (index <= sent.lastIndex) continue;
      sent.lastIndex = index;
      const add = (): unknown => sent.awaited.push(index);
      visitEntry(bytes, { seal: add, release: add, plug: add });
    }
    sent.commitIndex = Math.max(sent.commitIndex, message.commitIndex);
    sent.awaited = sent.awaited.filter((index) => index > sent.commitIndex);
  }
}
