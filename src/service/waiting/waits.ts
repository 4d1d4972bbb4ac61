/**
 * The clients of this node that wait until a key has something for them. Each stands in a line at the node that leads the key (wait-queues.ts),
 * and tries when it is his turn. When another node leads it, or the link breaks, he joins the line anew with the time that he began at.
 * Nothing is asked while nothing happens.
 */
import type { Scheduler } from '../../actors/runtime/scheduler.js';
import { leaderOfKey, type Topology, type TopologyUpdates } from '../topology.js';
import type { WaitQueueOwner, Ticket } from './wait-queues.js';

/** `unsure`: the key could not be asked, and nothing is taken. */
export type Finding<Result> = { readonly result: Result } | 'nothing' | 'unsure';

export interface WaitRequest<Result> extends Pick<Ticket, 'kind' | 'sinceMs'> {
  readonly keys: readonly Uint8Array[];
  /** Never rejects. Is not called again before it has resolved, nor after a result. */
  readonly take: (key: Uint8Array) => Promise<Finding<Result>>;
}

export interface WaitsDeps {
  readonly topology: Pick<TopologyUpdates, 'current' | 'listen'>;
  /** The same for as long as the link to that client address stands; undefined while there is none. */
  readonly keeperAt: (address: string) => WaitQueueOwner | undefined;
  readonly scheduler: Scheduler;
}

/** Before what could not be reached is tried again. */
const PAUSE_MS = 100;
/** After so many pauses without a line he tries out of turn: requests take other links, which may stand. */
const PAUSES_WITHOUT_LINE = 30;

/** One wait for one of its keys at one node. Whatever resumes after it is over does nothing. */
interface Stand {
  readonly wait: Wait<unknown>;
  readonly ticket: Ticket;
  readonly address: string;
  keeper: WaitQueueOwner | undefined;
  isOver: boolean;
}

export class Waits {
  private readonly deps: WaitsDeps;
  private readonly stands = new Map<Wait<unknown>, readonly Stand[]>();
  /** Undefined when it has changed: it takes long to make. */
  private topology: Topology | undefined;
  private lastId = 0;

  constructor(deps: WaitsDeps) {
    this.deps = deps;
    deps.topology.listen(() => this.onTopology());
  }

  begin<Result>({ keys, kind, sinceMs, take }: WaitRequest<Result>): Wait<Result> {
    const wait: Wait<Result> = new OneWait(take, () => {
      this.stands.get(wait)?.forEach(leave);
      this.stands.delete(wait);
    });
    const stands = keys.map((key) => this.join(wait, { key, kind, sinceMs, isBack: false }));
    this.stands.set(wait, stands);
    return wait;
  }

  private onTopology(): void {
    this.topology = undefined;
    for (const [wait, stands] of this.stands) {
      const moved = stands.map((stand) => {
        if (stand.address === this.leaderOf(stand.ticket.key)) return stand;
        leave(stand);
        return this.join(wait, { ...stand.ticket, isBack: true });
      });
      this.stands.set(wait, moved);
    }
  }

  private leaderOf(key: Uint8Array): string {
    this.topology ??= this.deps.topology.current;
    return leaderOfKey(this.topology, key);
  }

  private join(wait: Wait<unknown>, wanted: Omit<Ticket, 'id'>): Stand {
    const ticket = { ...wanted, id: ++this.lastId };
    const stand: Stand = { wait, ticket, address: this.leaderOf(ticket.key), keeper: undefined, isOver: false };
    void this.standInLine(stand);
    return stand;
  }

  private async standInLine(stand: Stand): Promise<void> {
    let { ticket } = stand;
    for (let pauses = 0; !stand.isOver;) {
      stand.keeper = this.deps.keeperAt(stand.address);
      const isTurn = await stand.keeper?.untilTurn(ticket);
      if (isTurn === true || ++pauses > PAUSES_WITHOUT_LINE) {
        pauses = 0;
        await this.tryAfterWake(stand);
      } else {
        ticket = { ...ticket, isBack: true };
        await this.pause(stand);
      }
    }
  }

  /** He keeps it until he knows: the line would rest on his word that there is nothing. */
  private async tryAfterWake(stand: Stand): Promise<void> {
    while (!stand.isOver && !(await stand.wait.tryWith(stand.ticket.key))) await this.pause(stand);
  }

  private async pause({ isOver }: Stand): Promise<void> {
    if (!isOver) await new Promise<void>((resolve) => this.deps.scheduler.after(PAUSE_MS, resolve));
  }
}

function leave(stand: Stand): void {
  stand.isOver = true;
  stand.keeper?.leave(stand.ticket.id);
}

export interface Wait<Result> {
  readonly outcome: Promise<Result>;
  /** It has been stopped: nothing more should be taken. */
  readonly isEnding: boolean;
  /** Ends it with that result, unless what is being taken at this moment brings another one. */
  stop(result: Result): void;
  /** False if nobody knows whether the key has something. */
  tryWith(key: Uint8Array): Promise<boolean>;
}

class OneWait<Result> implements Wait<Result> {
  readonly outcome: Promise<Result>;
  private readonly take: WaitRequest<Result>['take'];
  private readonly onOver: () => void;
  private taking: Promise<Finding<Result>> | undefined;
  private ending: { readonly result: Result } | undefined;
  private isOver = false;
  private resolve: (result: Result) => void = () => undefined;

  constructor(take: WaitRequest<Result>['take'], onOver: () => void) {
    this.take = take;
    this.onOver = onOver;
    this.outcome = new Promise((resolve) => {
      this.resolve = resolve;
    });
  }

  get isEnding(): boolean {
    return this.ending !== undefined;
  }

  /** One key at a time: he takes from one only. */
  async tryWith(key: Uint8Array): Promise<boolean> {
    while (this.taking !== undefined) await this.taking;
    if (this.isOver) return true;
    this.taking = this.take(key);
    const found = await this.taking;
    this.taking = undefined;
    const end = typeof found === 'object' ? found : this.ending;
    if (end !== undefined) this.stop(end.result);
    return found !== 'unsure';
  }

  stop(result: Result): void {
    this.ending = { result };
    if (this.taking !== undefined || this.isOver) return;
    this.isOver = true;
    this.onOver();
    this.resolve(result);
  }
}
