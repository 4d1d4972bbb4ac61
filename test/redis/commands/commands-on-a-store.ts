/** Executes commands as the primary of their keys does, on a store that the test owns. */
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { decodeReplies, encodeCommands } from '../../../src/redis/program/program.js';
import { withoutReports } from '../../../src/redis/requests/program-request.js';
import type { Protocol } from '../../../src/redis/resp/replies.js';
import { extractKeys } from '../../../src/redis/spec/key-arguments.js';
import { EmptyCache } from '../scripts/empty-cache.js';

export class CommandFixture {
  readonly cache = new EmptyCache();

  /** @returns The bytes of the reply, in Latin-1. */
  run(words: readonly string[], protocol: Protocol = 2): string {
    const { store, engine, nowMs } = this.cache;
    const [name = '', ...args] = words.map((word) => Buffer.from(word, 'latin1'));
    const command = COMMANDS.get(name.toString());
    if (command === undefined) throw new Error(`there is no ${name.toString()}`);
    const key = Buffer.from('any');
    const requests = [key, ...extractKeys(command, args)].map((each) => ({ type: 'get', key: each }) as const);
    const program = encodeCommands({ watched: [], commands: [[name as Buffer, ...args]], protocol });
    engine.begin((read) => store.read(read, nowMs), nowMs, true);
    const { encodedReply } = engine.run({ program, readsOnly: false }, requests);
    const done = store.apply({ type: 'transaction', key, unchanged: engine.seen, requests: engine.changes() });
    if (done.type !== 'transaction' || done.replies === null) throw new Error('the keys are as they were seen');
    if (done.replies.some(({ type }) => type === 'rejected')) throw new Error('the store does what the draft has done');
    const replies = decodeReplies(withoutReports(encodedReply));
    if (!Array.isArray(replies)) throw new Error(`${name.toString()} is not carried out at once`);
    return Buffer.from((replies as readonly Uint8Array[])[0] ?? []).toString('latin1');
  }

  /** Takes a command as space-separated words, and returns the reply with spaces for line endings. */
  line(text: string, protocol: Protocol = 2): string {
    return this.run(text.split(' '), protocol).trimEnd().replaceAll('\r\n', ' ');
  }
}
