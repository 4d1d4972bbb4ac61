import { beforeEach, expect, test } from 'vitest';
import { HandOver } from '../../../src/actors/ecc/hand-over.js';
import { NULL_LOGGER } from '../../../src/base/log.js';

class Service {
  draining = false;
  isDrained = false;
  drain(): void {
    this.draining = true;
  }
  resume(): void {
    this.draining = false;
  }
}

let replica: { epoch: number; letGo(epoch: number): void };
let letGo: number[];
let services: Service[];
let handOver: HandOver;
let reports: { begun: number; isSending: boolean };

beforeEach(() => {
  letGo = [];
  replica = { epoch: 3, letGo: (epoch) => letGo.push(epoch) };
  services = [new Service(), new Service()];
  reports = { begun: 0, isSending: false };
  handOver = new HandOver({
    group: 0,
    replica,
    logger: NULL_LOGGER,
    services: () => services,
    reportUse: () => reports.begun++,
    isReportingUse: () => reports.isSending,
  });
});

test('partitions serve for up to two seconds while their use is reported, which happens once per epoch', () => {
  reports.isSending = true;
  handOver.begin(3, 0);
  const isDrainingAt = (nowMs: number): boolean => !handOver.step(nowMs) && services.some(({ draining }) => draining);
  expect([1_999, 2_000, 2_499, 2_500].map(isDrainingAt)).toEqual([false, true, true, false]);
  handOver.begin(3, 3_000);
  expect(reports.begun).toBe(1);
});

test('the group is released once, when all its local partitions are drained', () => {
  handOver.begin(3, 0);
  expect(services.map(({ draining }) => draining)).toEqual([true, true]);
  for (const service of services) {
    expect(handOver.step(1)).toBe(false);
    service.isDrained = true;
  }
  expect(handOver.step(2)).toBe(true);
  handOver.begin(3, 3);
  expect(handOver.step(4)).toBe(false);
  expect(letGo).toEqual([3]);
});

test('a request for another epoch is ignored', () => {
  handOver.begin(2, 0);
  expect(services.some(({ draining }) => draining)).toBe(false);
});

test('a new epoch cancels the handover, and remaining primaries serve again', () => {
  handOver.begin(3, 0);
  replica.epoch = 4;
  expect(handOver.step(1)).toBe(false);
  expect(services.map(({ draining }) => draining)).toEqual([false, false]);
});

test('a partition that does not drain in time serves again until the next request', () => {
  handOver.begin(3, 0);
  expect(handOver.step(499)).toBe(false);
  expect(services[0]?.draining).toBe(true);
  handOver.step(500);
  expect(services[0]?.draining).toBe(false);
  handOver.begin(3, 600);
  for (const service of services) service.isDrained = true;
  expect(handOver.step(601)).toBe(true);
});
