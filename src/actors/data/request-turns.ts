/** Holds the requests of one partition, or of raft mode, that wait for their turn on the thread (I87). */
import type { ClientWork } from '../../base/scheduling/work-queue.js';
import type { KvRequest } from '../../protocol/requests.js';
import type { ScriptEngine } from '../../core/store/scripts.js';
import { isMessage, isScripted } from '../../protocol/programs.js';
import type { PendingRequest } from './pending-request.js';

/** Returns the name under which the work queue schedules a request. */
export function commandOf(request: KvRequest, engine: ScriptEngine | undefined): string {
  if (isMessage(request)) return 'cross-partition command';
  if (isScripted(request)) return engine?.commandOf(request.script) ?? 'eval';
  if (request.type === 'get' && request.hash !== undefined)
    return `${request.hash.type === 'fields' ? 'field' : 'collection'} read`;
  return request.type === 'change-hash' ? 'collection write' : request.type;
}

interface Turn<Pending> {
  readonly pending: Pending;
  readonly run: (pending: Pending) => void;
}

export class RequestTurns<Pending extends PendingRequest = PendingRequest> {
  /** The number of waiting requests with a deadline, whose clients rely on the node for the order of their reads. */
  withDeadline = 0;
  private readonly work: ClientWork;
  private readonly engine: ScriptEngine | undefined;
  /** The requests by client, in the order of their arrival. Each list has one task in the work queue. */
  private readonly queues = new Map<number, Turn<Pending>[]>();

  constructor(work: ClientWork, engine: ScriptEngine | undefined) {
    this.work = work;
    this.engine = engine;
  }

  /** Returns false if the request may run now. Otherwise `run` is called in its turn, unless it has expired by then. */
  maybeDefer(pending: Pending, run: (pending: Pending) => void): boolean {
    let queue = this.queues.size === 0 ? undefined : this.queues.get(pending.clientNumber);
    if (queue === undefined) {
      if (this.work.hasTime()) return false;
      this.schedule(pending, (queue = []));
      this.queues.set(pending.clientNumber, queue);
    }
    let at = queue.length;
    while (at > 0 && queue[at - 1]!.pending.serial > pending.serial) at--;
    queue.splice(at, 0, { pending, run });
    if (pending.hasDeadline) this.withDeadline++;
    pending.setQueued(true);
    return true;
  }

  takeAll(): Pending[] {
    const all: Pending[] = [];
    for (const queue of this.queues.values()) for (const { pending } of queue.splice(0)) all.push(pending);
    this.withDeadline = 0;
    for (const pending of all) pending.setQueued(false);
    return all;
  }

  private schedule({ request, clientNumber: client }: Pending, queue: Turn<Pending>[]): void {
    this.work.enqueue(commandOf(request, this.engine), () => {
      try {
        while (queue.length > 0 && this.work.hasTime()) {
          const { pending, run } = queue.shift()!;
          if (pending.hasDeadline) this.withDeadline--;
          try {
            pending.setQueued(false);
            if (pending.hasDeadline) pending.owner?.maybeExpire(pending);
          } catch (error) {
            pending.interrupt(error);
          }
          if (!pending.settled) run(pending);
        }
      } finally {
        // A list without a task would hold up its client for ever.
        this.queues.delete(client);
        if (queue[0] !== undefined) {
          this.schedule(queue[0].pending, queue);
          this.queues.set(client, queue);
        }
      }
    });
  }
}
