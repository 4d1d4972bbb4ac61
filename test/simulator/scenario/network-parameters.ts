/** Determines how the network treats single messages between control ports, and between clients and nodes. */
import type { Draw } from './draw.js';

export interface NetworkParameters {
  readonly minDelayMs: number;
  readonly maxDelayMs: number;
  /** Whether packets of one direction keep their order, stragglers apart. */
  readonly ordered: boolean;
  readonly lossPerMille: number;
  readonly duplicatePerMille: number;
  readonly stragglePerMille: number;
  /** The maximum delay of a straggler. */
  readonly straggleMs: number;
  readonly callLossPerMille: number;
  /** The maximum time to notice a broken connection. */
  readonly maxDetectionMs: number;
}

export function drawNetwork(draw: Draw): NetworkParameters {
  return {
    minDelayMs: draw.one('least delay', 0.05, 0.2, 1),
    maxDelayMs: draw.one('longest delay', 0.5, 2, 10, 40),
    ordered: draw.one('order kept', true, false),
    lossPerMille: draw.one('loss', 0, 0, 10, 50, 200),
    duplicatePerMille: draw.one('doubling', 0, 0, 10, 100),
    stragglePerMille: draw.one('stragglers', 0, 0, 10, 50, 300),
    straggleMs: draw.one('lateness', 50, 500, 2_000),
    callLossPerMille: draw.one('lost calls', 0, 10, 50),
    maxDetectionMs: draw.one('notice', 2, 50, 500),
  };
}

/** Losses are rare, because lost heartbeats make nodes leave and rejoin repeatedly. */
export function drawLeaseNetwork(draw: Draw): NetworkParameters {
  return {
    ...drawNetwork(draw),
    maxDelayMs: draw.one('longest delay', 0.5, 2, 10, 25),
    lossPerMille: draw.one('loss', 0, 0, 10, 50),
    stragglePerMille: draw.one('stragglers', 0, 0, 10, 50),
    callLossPerMille: draw.one('lost calls', 0, 0, 10),
  };
}
