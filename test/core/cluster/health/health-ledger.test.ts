import { expect, test } from 'vitest';
import { HealthLedger } from '../../../../src/core/cluster/health/health-ledger.js';
import { NO_HEALTH } from '../../../../src/core/cluster/health/node-health.js';
import { N1, NODES, reportsOf, type Symptoms } from './some-reports.js';

const SLOW = { lagMs: 200 };

function pass(ledger: HealthLedger, rounds: number, symptoms: Symptoms = {}, isResyncing = false): HealthLedger {
  for (let round = 0; round < rounds; round++) {
    for (const [nodeId, report] of reportsOf(symptoms)) ledger.onReport(nodeId, 1, report);
    ledger.endRound({ members: NODES, machineOf: String, resyncing: new Set(isResyncing ? [N1] : []) });
  }
  return ledger;
}

const newLedger = (): HealthLedger => pass(new HealthLedger(NO_HEALTH), 1);

test('a node is slow after four rounds, unless it is resyncing', () => {
  expect(pass(newLedger(), 3, SLOW).suspects).toEqual([]);
  expect(pass(newLedger(), 20, SLOW, true).suspects).toEqual([]);
  expect(pass(newLedger(), 4, SLOW).suspects).toMatchObject([{ nodeId: N1, latencyMs: 200, usualMs: 1 }]);
});

test('the probation doubles up to its limit, and starts anew after ten quiet minutes', () => {
  const ledger = newLedger();
  const probation = (): number => {
    ledger.onRemoved(N1, 1, 'flapping');
    let rounds = 0;
    for (; ledger.suspects.length > 0; rounds++) pass(ledger, 1);
    return rounds;
  };
  expect(Array.from({ length: 6 }, probation)).toEqual([0, 10, 20, 40, 80, 80]);
  pass(ledger, 601);
  expect(probation()).toBe(0);
});

test('an excluded node returns only after rounds with padded probes', () => {
  const ledger = newLedger();
  ledger.onRemoved(N1, 1, 'link');
  ledger.decide(() => 'excluded');
  expect(pass(ledger, 20, { isUnpadded: true }).suspects).toMatchObject([{ goodRounds: 0 }]);
  expect([pass(ledger, 4).suspects.length, pass(ledger, 1).suspects.length]).toEqual([1, 0]);
});

test('restarts are counted across elections, until ten minutes pass without one', () => {
  let ledger = newLedger();
  const restartsAfter = (rounds: number): number[] => {
    for (let left = rounds; left > 0; left--)
      ledger.endRound({ members: NODES, machineOf: String, resyncing: new Set() });
    return ledger.health.processes.map(({ restarts }) => restarts);
  };
  for (const restarts of [1, 2, 3]) {
    ledger = new HealthLedger(ledger.health);
    ledger.onReport(N1, 1 + restarts, reportsOf().get(N1)!);
    expect(restartsAfter(599)).toEqual([restarts, 0, 0, 0, 0]);
  }
  expect(restartsAfter(1)).toEqual([0, 0, 0, 0, 0]);
});

test('a node that has never reported gets no probation', () => {
  const ledger = new HealthLedger(NO_HEALTH);
  ledger.onRemoved(N1, 1, 'link');
  expect(ledger.suspects).toEqual([]);
});

test('a readmission ends after ten minutes', () => {
  const ledger = pass(newLedger(), 4, SLOW);
  expect([ledger.readmit('n2'), ledger.readmit(N1)]).toEqual([false, true]);
  const decisions = [599, 1].map((rounds) => {
    pass(ledger, rounds, SLOW).decide(() => 'excluded');
    return ledger.suspects[0]?.decision;
  });
  expect(decisions).toEqual(['readmitted', 'excluded']);
});

test.each(['is slow', 'is removed'])('a readmission lasts ten minutes if the node recovers and %s again', (relapse) => {
  const ledger = pass(newLedger(), 4, SLOW);
  ledger.readmit(N1);
  expect(pass(ledger, 10).suspects).toEqual([]);
  if (relapse === 'is removed') ledger.onRemoved(N1, 1, 'flapping');
  const decisions = [4, 585, 1].map((rounds) => {
    pass(ledger, rounds, SLOW).decide(() => 'excluded');
    return ledger.suspects[0]?.decision;
  });
  expect(decisions).toEqual(['readmitted', 'readmitted', 'excluded']);
});

test.each([
  ['a late control thread', 100, 0],
  ['a slow network', 1, 1],
])('an idle cluster measures the control threads before it judges %s', (_cause, controlLagMs, suspects) => {
  const ledger = pass(newLedger(), 20);
  // A node changes its rate at the end of its round, so the reports follow a round later.
  const wasActive = [false];
  for (let round = 0; round < 40; round++) {
    wasActive.push(ledger.isActive);
    pass(ledger, 1, { minMs: 60, maxMs: 60, controlLagMs: wasActive[round] ? controlLagMs : 0 });
  }
  expect(ledger.health.records).toHaveLength(suspects);
});

test('an idle cluster probes at the low rate until it has requests', () => {
  const ledger = pass(newLedger(), 10);
  expect(ledger.isActive).toBe(false);
  expect(pass(ledger, 1, { hasRequests: true }).isActive).toBe(true);
});
