/**
 * Judges the requests of a combined run. A wrong reply is always a violation. An error, a disconnect or a hang is one
 * unless the client's own node was impaired during the request. This module is pure.
 */
import type { Span, Timeline } from '../timeline.js';

export interface Problem {
  readonly type: 'wrong reply' | 'error' | 'disconnect' | 'hang';
  readonly request: string;
  readonly reply: string;
  readonly expected: string;
  /**
   * For a disconnect, when the last reply was requested. The connection may have ended while it was idle, and a node that begins to
   * close one still sends the replies that are due.
   */
  readonly askedAtMs?: number | undefined;
}

/** One round trip, which may be a pipeline. */
export interface Exchange extends Span {
  readonly client: string;
  /** Undefined for the library, which depends on no single node. */
  readonly node: string | undefined;
  readonly problem: Problem | undefined;
}

interface Figures {
  exchanges: number;
  violations: number;
  redisStallMs: number;
  libraryStallMs: number;
}

const STALL_MS = 1_500;

export class Judge {
  /** The correct exchanges, by kind of client. */
  readonly correct = new Map<string, number>();
  private excused = 0;
  /** The slow round trips of clients that should not have noticed a fault. */
  readonly stalls: string[] = [];
  /** Violations whose replies differ only in numbers form one class. */
  private readonly classes = new Map<string, { count: number; readonly first: string }>();
  private readonly figures = new Map<string, Figures>();
  private readonly timeline: Timeline;
  private readonly timeOriginMs: number;

  /** @param timeOriginMs The Unix time of the timeline's zero, so that times match those in the nodes' logs. */
  constructor(timeline: Timeline, timeOriginMs: number) {
    this.timeline = timeline;
    this.timeOriginMs = timeOriginMs;
  }

  /** Counts the exchange, and returns its description if it is a violation. */
  judge(exchange: Exchange): string | undefined {
    const { client, node, problem } = exchange;
    // A flood waits for itself, which is no stall.
    const tookMs = client === 'flood' ? 0 : exchange.untilMs - exchange.fromMs;
    if (problem === undefined) this.correct.set(client, (this.correct.get(client) ?? 0) + 1);
    if (problem?.type !== 'wrong reply') {
      const fromMs = problem?.askedAtMs ?? exchange.fromMs;
      if (node !== undefined && this.timeline.isImpaired(node, { ...exchange, fromMs })) {
        if (problem !== undefined) this.excused++;
        return undefined;
      }
    }
    if (tookMs > STALL_MS) this.stalls.push(`${this.describe(exchange)}; in effect: ${this.inEffect(exchange)}`);
    const kinds = new Set(this.timeline.during(exchange).map(({ kind }) => kind));
    for (const kind of kinds.size > 0 ? kinds : ['nothing']) {
      const figures = this.figures.get(kind) ?? { exchanges: 0, violations: 0, redisStallMs: 0, libraryStallMs: 0 };
      this.figures.set(kind, figures);
      figures.exchanges++;
      if (problem !== undefined) figures.violations++;
      const stall = node === undefined ? 'libraryStallMs' : 'redisStallMs';
      figures[stall] = Math.max(figures[stall], Math.round(tookMs));
    }
    return problem === undefined ? undefined : this.recordViolation(exchange, problem);
  }

  /** Returns the first violation of each class. */
  describeViolations(): string[] {
    return [...this.classes.values()].map(({ count, first }) => `${count} like this: ${first}`);
  }

  describeFigures(): string[] {
    const row = (kind: string, ...cells: (string | number)[]): string =>
      `${kind.padEnd(18)}${cells.map((cell) => String(cell).padStart(18)).join('')}`;
    return [
      `correct round trips: ${[...this.correct].map((entry) => entry.join(' ')).join(', ')}`,
      `failures excused at impaired nodes: ${this.excused}`,
      row('in effect', 'round trips', 'violations', 'Redis stall, ms', 'library stall, ms'),
      ...[...this.figures].map(([kind, f]) => row(kind, f.exchanges, f.violations, f.redisStallMs, f.libraryStallMs)),
    ];
  }

  private recordViolation(exchange: Exchange, { type, request, reply, expected }: Problem): string {
    const text = [
      `${type} for ${this.describe(exchange)}`,
      `  request:   ${request}`,
      `  reply:     ${reply}`,
      `  expected:  ${expected}`,
      `  in effect: ${this.inEffect(exchange)}`,
    ].join('\n');
    const name = `${type} ${type === 'error' ? reply.replaceAll(/\d+/g, '') : exchange.client}`;
    const known = this.classes.get(name) ?? { count: 0, first: text };
    this.classes.set(name, known);
    known.count++;
    return text;
  }

  private describe({ client, node, fromMs, untilMs }: Exchange): string {
    return `"${client}" at ${node ?? 'any node'}, sent ${this.time(fromMs)}, after ${Math.round(untilMs - fromMs)} ms`;
  }

  private inEffect(span: Span): string {
    const episodes = this.timeline.during(span).map((one) => `${one.description} (from ${this.time(one.fromMs)})`);
    return episodes.join('; ') || 'nothing';
  }

  private time(ms: number): string {
    return new Date(this.timeOriginMs + ms).toISOString().slice(11);
  }
}
