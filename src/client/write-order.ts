/**
 * Keeps one client's writes to a key in call order. There is a queue for each hash slot, which also has all keys of a
 * transaction.
 *
 * Writes are pipelined while they take the same ordered path. On any other path each locks its keys. After a change of
 * the path or a failed attempt, the writes in flight end first, and the rest is sent in call order.
 */
import { toLatin1 } from '../base/bytes.js';
import { slotOf } from '../base/slots.js';
import { isWrite, type KvRequest } from '../core/store/requests.js';

export interface Ordered {
  readonly request: KvRequest;
  /** Its position in call order. */
  readonly serial: number;
  /** Whether later writes to its keys could overtake it even on an ordered path. Constant while it is in flight. */
  isExclusive: boolean;
  /** Whether its latest attempt has locked its keys. */
  hasLocks: boolean;
  state: 'queued' | 'in-flight' | 'backing-off' | 'settled';
  /** The slot of its queue, if it is in one. */
  slot: number | undefined;
}

export interface WriteOrderDeps<Call, Path> {
  pathOf(request: KvRequest): Path;
  keepsOrder(path: Path, request: KvRequest): boolean;
  send(call: Call, path: Path): void;
}

class SlotQueue<Call, Path> {
  readonly waiting: Call[] = [];
  path: Path | undefined;
  inFlight = 0;
  /** How many of those are exclusive, and how many are writes without locks. */
  exclusive = 0;
  pipelined = 0;
  /** Set from a failed attempt until none is in flight. `waiting` is unsorted meanwhile. */
  isDraining = false;
  locked: Set<string> | undefined;
  /** By key, the serial of the latest write that was in doubt and turned out to be applied. */
  applied: Map<string, number> | undefined;
}

export class WriteOrder<Call extends Ordered, Path> {
  private readonly deps: WriteOrderDeps<Call, Path>;
  private readonly queues = new Map<number, SlotQueue<Call, Path>>();

  constructor(deps: WriteOrderDeps<Call, Path>) {
    this.deps = deps;
  }

  /** Sends or queues a new call. Returns false, and does neither, if it needs no ordering. */
  add(call: Call): boolean {
    const { request } = call;
    if (!('key' in request) || (this.queues.size === 0 && !isWrite(request))) return false;
    const slot = slotOf(request.key);
    let queue = this.queues.get(slot);
    if (!isWrite(request) && (queue === undefined || !delaysReads(queue))) return false;
    if (queue === undefined) this.queues.set(slot, (queue = new SlotQueue()));
    call.slot = slot;
    queue.waiting.push(call);
    this.advance(call);
    return true;
  }

  /** Call it when an attempt has ended, followed by `advance`. */
  onAttemptEnded(call: Call, willRetry: boolean): void {
    const queue = this.queueOf(call);
    if (queue === undefined) return;
    count(queue, call, -1);
    if (call.hasLocks) for (const key of keysOf(call)) queue.locked?.delete(key);
    if (!willRetry) return;
    queue.isDraining = true;
    queue.waiting.push(call);
  }

  /** Call it when a write in doubt turns out to be applied. */
  onApplied(call: Call): void {
    const queue = this.queueOf(call);
    if (queue === undefined) return;
    const applied = (queue.applied ??= new Map<string, number>());
    for (const key of keysOf(call)) applied.set(key, Math.max(call.serial, applied.get(key) ?? 0));
  }

  /** Returns whether a retry would take effect after a later write to one of its keys. */
  isOvertaken(call: Call): boolean {
    const applied = this.queueOf(call)?.applied;
    return applied !== undefined && keysOf(call).some((key) => (applied.get(key) ?? 0) > call.serial);
  }

  /** Sends what may be sent from the queue of a call whose state has changed. */
  advance(changed: Call): void {
    const queue = this.queueOf(changed);
    if (queue === undefined || (queue.isDraining && queue.inFlight > 0)) return;
    if (queue.isDraining) queue.waiting.sort((a, b) => a.serial - b.serial);
    queue.isDraining = false;
    const blocked = queue.waiting.findIndex((call) => call.state !== 'settled' && !this.admit(queue, call));
    const taken = queue.waiting.splice(0, blocked === -1 ? Infinity : blocked);
    const { path, inFlight, waiting } = queue;
    if (inFlight + waiting.length === 0) this.queues.delete(changed.slot ?? -1);
    // Sending comes last, because it may fail at once and call this again.
    for (const call of taken) if (call.state === 'in-flight' && path !== undefined) this.deps.send(call, path);
  }

  private admit(queue: SlotQueue<Call, Path>, call: Call): boolean {
    const { locked } = queue;
    if (call.state === 'backing-off' || (locked && keysOf(call).some((key) => locked.has(key)))) return false;
    const path = this.deps.pathOf(call.request);
    const isOrdered = this.deps.keepsOrder(path, call.request);
    if ((queue.inFlight > 0 && path !== queue.path) || (queue.pipelined > 0 && !isOrdered)) return false;
    call.hasLocks = isWrite(call.request) && (call.isExclusive || !isOrdered);
    if (call.hasLocks) for (const key of keysOf(call)) (queue.locked ??= new Set()).add(key);
    call.state = 'in-flight';
    queue.path = path;
    count(queue, call, 1);
    return true;
  }

  private queueOf({ slot }: Call): SlotQueue<Call, Path> | undefined {
    return slot === undefined ? undefined : this.queues.get(slot);
  }
}

function count(queue: SlotQueue<Ordered, unknown>, call: Ordered, change: number): void {
  queue.inFlight += change;
  if (call.isExclusive) queue.exclusive += change;
  if (!call.hasLocks && isWrite(call.request)) queue.pipelined += change;
}

/** A read follows writes that only wait for their path, but not those that are large or being refused. */
function delaysReads({ waiting, isDraining, exclusive }: SlotQueue<Ordered, unknown>): boolean {
  return waiting[0]?.state === 'queued' && !isDraining && exclusive === 0;
}

function keysOf({ request }: Ordered): string[] {
  const parts = request.type === 'transaction' ? request.requests : [request];
  return parts.flatMap((part) => ('key' in part ? toLatin1(part.key) : []));
}
