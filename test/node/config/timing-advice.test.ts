import { expect, test, vi } from 'vitest';
import type { NodeId } from '../../../src/base/ids.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { DEFAULT_ECC_TIMINGS } from '../../../src/core/cluster/leases/ecc-timings.js';
import { TimingAdvisor } from '../../../src/node/config/timing-advice.js';

const RAFT = { tickMs: 50, heartbeatTicks: 2, electionTicks: 6, hangMs: 2_000 };

function adviceAfter(advisor: TimingAdvisor, rounds: number, ...roundTripsMs: number[]): string | undefined {
  const latencies = roundTripsMs.map((roundTripMs, i) => ({ nodeId: `n${i}` as NodeId, roundTripMs }));
  for (let round = 0; round < rounds; round++) advisor.onRound(latencies);
  return advisor.advice;
}

test('a distance of 200 ms, one distant node and a short delay need no other timings', () => {
  const advisor = new TimingAdvisor(RAFT, DEFAULT_ECC_TIMINGS, NULL_LOGGER);
  expect(adviceAfter(advisor, 10, 200, 200, 200)).toBeUndefined();
  expect(adviceAfter(advisor, 10, 1, 900, 1)).toBeUndefined();
  expect(adviceAfter(advisor, 4, 900, 900, 900)).toBeUndefined();
});

test.each([
  ['raft', undefined, /300 ms: .* --tick-ms 100$/],
  [
    'ecc',
    DEFAULT_ECC_TIMINGS,
    /250 ms: .* --tick-ms 100 --heartbeat-ms 200 --lease-ms 1000 --heartbeat-timeout-ms 1400 --link-timeout-ms 3000$/,
  ],
])('a distant cluster in %s mode logs its flags once, and names them while it needs them', (_, ecc, expected) => {
  const warn = vi.fn();
  const advisor = new TimingAdvisor(RAFT, ecc, { ...NULL_LOGGER, warn });
  expect(adviceAfter(advisor, 10, 400, 400, 400)).toMatch(expected);
  expect(warn).toHaveBeenCalledOnce();
  expect(adviceAfter(advisor, 1, 1, 1, 1)).toBeUndefined();
});
