/**
 * Holds the number of subscribers of each name at one node. Every node has a copy for each other node, because a script
 * cannot wait for the delivery of its messages, and must still return how many subscribers they have.
 */
import { fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { matchesGlob, requiredLiteral } from '../../../base/glob.js';
import type { Subject } from './channels.js';

/** The approximate heap size of an entry without its name. */
const ENTRY_BYTES = 128;

export class SubscriberCounts {
  bytes = 0;
  private readonly bySubject: Readonly<Record<Subject, Map<string, { count: number; literal: string }>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };

  set(subject: Subject, name: Uint8Array, count: number): void {
    const [entries, text] = [this.bySubject[subject], toLatin1(name)];
    const sizeBefore = entries.size;
    if (count === 0) entries.delete(text);
    else entries.set(text, { count, literal: subject === 'pattern' ? requiredLiteral(text) : '' });
    this.bytes += (entries.size - sizeBefore) * (ENTRY_BYTES + name.length);
  }

  /** @param onWork Receives the approximate number of bytes that were compared. */
  receiversOf(isSharded: boolean, channel: Uint8Array, onWork: (bytes: number) => void): number {
    const text = toLatin1(channel);
    let receivers = this.bySubject[isSharded ? 'shard' : 'channel'].get(text)?.count ?? 0;
    if (isSharded) return receivers;
    onWork(this.bySubject.pattern.size * channel.length);
    for (const [pattern, { count, literal }] of this.bySubject.pattern)
      if (text.includes(literal) && matchesGlob(fromLatin1(pattern), channel)) receivers += count;
    return receivers;
  }
}
