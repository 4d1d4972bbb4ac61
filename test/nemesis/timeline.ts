/**
 * Records which faults and operations were in effect at what time, and which nodes they impaired. Times are on
 * `performance`'s clock. This module is pure.
 */
import { SETTLE_MS } from './budget.js';

export interface Span {
  readonly fromMs: number;
  readonly untilMs: number;
}

export interface Episode extends Span {
  /** The kind of fault or operation. */
  readonly kind: string;
  readonly description: string;
  /** The nodes whose own clients may fail. */
  readonly impaired: readonly string[];
  /** Infinity while the fault lasts. */
  healedAtMs: number;
  /** Infinity until the impaired nodes have been seen to serve again. */
  untilMs: number;
}

export class Timeline {
  private readonly episodes: Episode[] = [];

  begin(kind: string, description: string, impaired: readonly string[], fromMs: number): Episode {
    const episode = { kind, description, impaired, fromMs, healedAtMs: Infinity, untilMs: Infinity };
    this.episodes.push(episode);
    return episode;
  }

  /** Ends the healed episodes whose nodes have rejoined, according to a report that was requested at `askedAtMs`. */
  observe(down: readonly string[], askedAtMs: number): void {
    for (const episode of this.during({ fromMs: askedAtMs, untilMs: askedAtMs })) {
      const hasSettled = episode.healedAtMs + SETTLE_MS <= askedAtMs;
      if (hasSettled && !episode.impaired.some((node) => down.includes(node))) episode.untilMs = askedAtMs;
    }
  }

  during({ fromMs, untilMs }: Span): Episode[] {
    return this.episodes.filter((episode) => episode.fromMs <= untilMs && episode.untilMs >= fromMs);
  }

  isImpaired(node: string, span: Span): boolean {
    return this.during(span).some(({ impaired }) => impaired.includes(node));
  }
}
