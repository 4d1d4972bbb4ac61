/** Keeps the dashboard's data for the last day, so that it only has to request new samples. */
import type { Timeline, TimelineColumn } from '../service/reports/status/overview.js';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** For data older than an hour, one sample per this interval is kept. */
const LONG_SPAN_MS = 300_000;

/** During an upgrade or a rollback, the answer may come from a node of a release that does not report resident memory. */
type ReceivedTimeline = Omit<Timeline, 'residentBytes'> & Partial<Timeline>;

/** Merges new samples into the known ones. The most recent known samples are sent again and may have changed. */
export function joined(known: Timeline | undefined, received: ReceivedTimeline): Timeline {
  const incoming = { ...received, residentBytes: received.residentBytes ?? received.endMs.map(() => null) };
  if (known === undefined) return incoming;
  const from = incoming.endMs[0] ?? Infinity;
  const last = incoming.endMs.at(-1) ?? known.endMs.at(-1) ?? 0;
  const spanOf = (endMs: number | null | undefined): number => Math.ceil((endMs ?? 0) / LONG_SPAN_MS);
  const kept = known.endMs.map((endMs, i) => {
    if (endMs === null || endMs >= from || endMs <= last - DAY_MS) return false;
    return endMs > last - HOUR_MS || spanOf(endMs) !== spanOf(known.endMs[i + 1]);
  });
  const columns = Object.keys(incoming) as TimelineColumn[];
  const entries = columns.map((name) => [name, [...known[name].filter((_, i) => kept[i]), ...incoming[name]]]);
  return Object.fromEntries(entries) as Timeline; // The columns are the same.
}

/** Returns the part of a timeline after `sinceMs`. */
export function since(timeline: Timeline, sinceMs: number): Timeline {
  const first = timeline.endMs.findIndex((endMs) => (endMs ?? 0) > sinceMs);
  const columns = Object.keys(timeline) as TimelineColumn[];
  const entries = columns.map((name) => [name, first === -1 ? [] : timeline[name].slice(first)]);
  return Object.fromEntries(entries) as Timeline; // The columns are the same.
}
