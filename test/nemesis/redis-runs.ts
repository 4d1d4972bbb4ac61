/** Defines tests that run the nemesis with Redis clients. */
import { expect, test } from 'vitest';
import { describeShape, type ClusterShape } from '../../src/bench/cluster/shape.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { expectToPass, faultsIn, LIVE_TIMEOUT_MS } from './live-run.js';
import type { Protocol } from './protocols.js';

export function testOverRedis(
  protocol: Exclude<Protocol, 'grpc'>,
  shape: ClusterShape,
  seed: number,
  seconds: number,
): void {
  // The test needs Linux (/proc, network namespaces) to pause processes and cut links.
  test(
    `${describeShape(shape)}, over ${protocol}: the client history is linearizable under seeded faults`,
    { ...NEEDS_LINUX, timeout: LIVE_TIMEOUT_MS },
    async () => {
      const report = await expectToPass(shape, seed, seconds, protocol);
      expect(faultsIn(report)).toBeGreaterThan(0);
      expect(report.rounds[0]?.done).toBeGreaterThan(100);
      if (protocol === 'redis') expect(report.rounds[0]?.transactions).toBeGreaterThan(0);
      if (protocol === 'redis') expect(report.rounds[0]?.documentUpdates).toBeGreaterThan(0);
      // Clients never send this request.
      expect(report.rounds[0]?.failures.has('INVALID_ARGUMENT')).toBe(false);
    },
  );
}
