/**
 * The lines in which the clients of all nodes wait for the keys that this node leads (docs/internals/replication.md, I24). A line hands out turns, not
 * elements: whose turn it is tries to take something, by a request as any other. So nothing that goes wrong here loses an element or gives
 * it twice.
 *
 * Invariant: a line is due, or somebody has his turn, or one has found nothing in a turn that began after the last change of the key and
 * after the last one has joined.
 */
import type { Scheduler } from '../../actors/runtime/scheduler.js';
import { toLatin1 } from '../../base/bytes.js';
import type { KeyWatch, KeyWatcher } from '../../store/watch/key-watch.js';

/** A place in a line, as the node of a client asks for it. */
export interface Ticket {
  /** Unlike all others of that node. */
  readonly id: number;
  readonly key: Uint8Array;
  /** Those of a kind find nothing where one of them did not. Empty: he only reads, and has a line of his own. */
  readonly kind: string;
  /** When the wait began, in ms since 1970 by the clock of that node. */
  readonly sinceMs: number;
  /** He has stood in line elsewhere, or over a link that broke: others who have waited longer may be on their way. */
  readonly isBack: boolean;
}

/** The lines of a node as one node reaches them, over one link: what it says arrives in order. */
export interface WaitQueueOwner {
  /** Joins the line, or says that the last turn has brought nothing. True: it is his turn. False: he has no place any more. */
  untilTurn(ticket: Ticket): Promise<boolean>;
  leave(id: number): void;
}

/** A node that takes longer over a turn hangs, perhaps: its clients are passed over until it says something. */
const TURN_MS = 1_000;
/** In which all nodes hear of a take-over. */
const GATHERING_MS = 100;

interface QueueEntry {
  readonly line: Line;
  readonly sinceMs: number;
  readonly from: { isLate: boolean };
  /** Undefined from when he is given a turn until he says what has come of it. */
  call: ((isTurn: boolean) => void) | undefined;
}

export class WaitQueues {
  private readonly watch: KeyWatch;
  private readonly scheduler: Scheduler;
  /** Those that several may stand in, by kind and key. None is empty. */
  private readonly shared = new Map<string, Line>();

  constructor(watch: KeyWatch, scheduler: Scheduler) {
    this.watch = watch;
    this.scheduler = scheduler;
  }

  /** For a link of another node, or for this one. With `close` all leave who have come that way. */
  open(): WaitQueueOwner & { close(): void } {
    const places = new Map<number, QueueEntry>();
    const from = { isLate: false };
    const onHeard = (): void => {
      if (!from.isLate) return;
      from.isLate = false;
      for (const { line } of places.values()) line.onChanged();
    };
    const leave = (id: number): void => {
      const place = places.get(id);
      places.delete(id);
      place?.line.remove(place);
      onHeard();
    };
    const untilTurn = (ticket: Ticket): Promise<boolean> =>
      new Promise((call) => {
        const known = places.get(ticket.id);
        const place = known ?? { line: this.lineFor(ticket), sinceMs: ticket.sinceMs, from, call };
        place.call = call;
        places.set(ticket.id, place);
        if (known === undefined) place.line.add(place, ticket.isBack);
        else place.line.onFoundNothing(place);
        onHeard();
      });
    return { untilTurn, leave, close: () => [...places.keys()].forEach(leave) };
  }

  private lineFor({ key, kind }: Ticket): Line {
    const name = `${kind.length} ${kind}${toLatin1(key)}`;
    const known = this.shared.get(name);
    if (known !== undefined) return known;
    const line = new Line(this.scheduler, kind !== '', () => {
      unwatch();
      this.shared.delete(name);
    });
    const unwatch = this.watch.watch(key, line);
    if (kind !== '') this.shared.set(name, line);
    return line;
  }
}

class Line implements KeyWatcher {
  private readonly scheduler: Scheduler;
  private readonly takes: boolean;
  private readonly onEmpty: () => void;
  /** Who has waited longest comes first. */
  private readonly places: QueueEntry[] = [];
  /** There may be something that nobody has looked for. */
  private isDue = false;
  /** What the line waits for before it gives the next turn: the end of a turn, or, without a place, those who are on their way. */
  private hold: { readonly place: QueueEntry | undefined; readonly cancel: () => void } | undefined;

  constructor(scheduler: Scheduler, takes: boolean, onEmpty: () => void) {
    this.scheduler = scheduler;
    this.takes = takes;
    this.onEmpty = onEmpty;
  }

  get takers(): number {
    return this.takes ? this.places.length : 0;
  }

  onChanged(): undefined {
    this.isDue = true;
    if (this.hold === undefined) this.scheduler.soon(() => this.maybeWakeWaiter());
  }

  add(place: QueueEntry, isBack: boolean): void {
    const { places } = this;
    if (isBack && this.takes && places.length === 0) this.holdFor(undefined, GATHERING_MS);
    places.splice(places.findLastIndex(({ sinceMs }) => sinceMs <= place.sinceMs) + 1, 0, place);
    // What has come since he looked has rung for nobody.
    this.onChanged();
  }

  onFoundNothing(place: QueueEntry): void {
    if (this.hold?.place === place) this.endHold();
    this.maybeWakeWaiter();
  }

  remove(place: QueueEntry): void {
    this.places.splice(this.places.indexOf(place), 1);
    place.call?.(false);
    if (this.places.length === 0) {
      this.endHold();
      this.onEmpty();
    } else if (this.hold?.place === place) this.passOn();
  }

  private maybeWakeWaiter(): void {
    if (!this.isDue || this.hold !== undefined) return;
    const place = this.places.find(({ call, from }) => call !== undefined && !from.isLate);
    if (place === undefined) return;
    this.isDue = false;
    this.holdFor(place, TURN_MS);
    place.call?.(true);
    place.call = undefined;
  }

  private holdFor(place: QueueEntry | undefined, ms: number): void {
    const cancel = this.scheduler.after(ms, () => {
      if (place !== undefined) place.from.isLate = true;
      this.passOn();
    });
    this.hold = { place, cancel };
  }

  /** Nobody has said that there is nothing. */
  private passOn(): void {
    this.endHold();
    this.onChanged();
  }

  private endHold(): void {
    this.hold?.cancel();
    this.hold = undefined;
  }
}
