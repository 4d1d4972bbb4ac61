import type { DataMessage } from '../../src/core/replication/messages.js';

/** The message with copies of its log entries, whose bytes are only borrowed at both ends of a link. */
export function withOwnEntries(message: DataMessage): DataMessage {
  if (message.type !== 'append') return message;
  return { ...message, entries: message.entries.map((entry) => ({ ...entry, bytes: new Uint8Array(entry.bytes) })) };
}
