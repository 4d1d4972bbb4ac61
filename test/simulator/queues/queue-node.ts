/**
 * One incarnation of a node as the queue clients see it: its wait queues and blocked clients, wired as in
 * src/net/protocols/pubsub, and the Redis commands.
 */
import { assert } from '../../../src/base/assert.js';
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError, isInternalError } from '../../../src/base/errors.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { probeOf } from '../../../src/core/store/watch/reservations.js';
import { decodeReplies, encodeCommands } from '../../../src/redis/program/program.js';
import { encodedReplyOf } from '../../../src/redis/requests/program-request.js';
import { WaitQueues } from '../../../src/service/waiting/wait-queues.js';
import type { WaitQueueOwner } from '../../../src/protocol/key-signals.js';
import { Waits } from '../../../src/service/waiting/waits.js';
import type { SimProcess } from '../sim-process.js';
import type { SimThread } from '../thread.js';
import type { QueueResult } from './queue-model.js';
import { orInternalFailure } from '../program-failures.js';

export const QUEUE = fromLatin1('queue');
const TIMEOUT_MS = 2_000;

/** Most elements are so large that two of them make a paged list. The others fit its push buffer. */
const padded = (element: string): Uint8Array => fromLatin1(/[05]$/.test(element) ? element : element.padEnd(600));

export function runOn<Result>(thread: SimThread, work: () => Promise<Result>): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    if (!thread.alive) return resolve(undefined);
    const removeExitListener = thread.onExit(() => resolve(undefined));
    thread.post(() => void work().finally(removeExitListener).then(resolve, reject));
  });
}

/** Sends a request as a listener of the node does. */
export async function askProcess(proc: SimProcess, request: KvRequest): Promise<KvReply | DcacheError> {
  try {
    const reply = await runOn(proc.dataThread, () => proc.execute(request, TIMEOUT_MS, false));
    if (reply?.type === 'rejected') return new DcacheError(reply.code, reply.message);
    return reply === undefined ? new DcacheError('OUTCOME_UNKNOWN', 'the process has ended') : orInternalFailure(reply);
  } catch (error) {
    if (error instanceof DcacheError && !isInternalError(error)) return error;
    throw error;
  }
}

export class QueueNode {
  readonly proc: SimProcess;
  readonly host: string;
  readonly thread: SimThread;
  readonly lines: WaitQueues;
  readonly waits: Waits;

  constructor(proc: SimProcess, queueLinkTo: (address: string) => WaitQueueOwner | undefined) {
    this.proc = proc;
    this.host = proc.host;
    this.thread = proc.dataThread;
    this.lines = new WaitQueues(proc.watch, this.thread);
    this.waits = new Waits({ topology: proc.topology, scheduler: this.thread, queueLinkTo });
  }

  /** Resolves with the result of `work` on the main thread, or undefined if the process exits first. */
  run<Result>(work: () => Promise<Result>): Promise<Result | undefined> {
    return runOn(this.thread, work);
  }

  ask(request: KvRequest): Promise<KvReply | DcacheError> {
    return askProcess(this.proc, request);
  }

  /** Returns undefined if it is not known now. */
  async hasElements(key = QUEUE): Promise<boolean | undefined> {
    const reply = await this.ask(probeOf(key, 'list'));
    return reply instanceof DcacheError ? undefined : reply.type === 'get' && reply.value !== null;
  }

  /** @param args The arguments after the key. */
  async command(name: string, ...args: readonly string[]): Promise<QueueResult | DcacheError> {
    const commands = [[fromLatin1(name), QUEUE, ...args.map(padded)]];
    const script = { program: encodeCommands({ watched: [], commands, protocol: 2 }), readsOnly: false };
    const requests = [{ type: 'get', key: QUEUE, hash: { type: 'any' } }] as const;
    const reply = await this.ask({ type: 'transaction', key: QUEUE, unchanged: [], requests, script });
    if (reply instanceof DcacheError) return reply;
    assert(reply.type === 'transaction' && reply.encodedReply !== undefined, 'commands are answered with replies');
    const replies = decodeReplies(encodedReplyOf(reply));
    assert(typeof replies === 'object' && !('refused' in replies), 'a push or a pop is carried out');
    const lines = replies.map(toLatin1).join('').split('\r\n');
    const [first = '', element = ''] = [lines[0], lines.at(-2)];
    assert(!first.startsWith('-'), first);
    return first.startsWith(':') ? Number(first.slice(1)) : first.endsWith('-1') ? null : element.trimEnd();
  }
}
