import { expect, test } from 'vitest';
import { applyMapCommand } from '../../../../src/core/cluster/map/apply-map-command.js';
import {
  decodeMap,
  decodeMapCommand,
  encodeMap,
  encodeMapCommand,
} from '../../../../src/core/cluster/map/map-codec.js';
import { isPresumedDead } from '../../../../src/core/cluster/map/observations.js';
import { planRestartBegin, planRestartEnd } from '../../../../src/core/cluster/map/planned-restarts.js';
import { applyAll, incarnationOf, newMap, node, nodes } from '../some-maps.js';
import { NOW, observe, planMapChange } from '../some-observations.js';

const MAP = newMap(3, 2);
const member = incarnationOf(5);
const loads = [{ group: 0, bytes: 99 * 2 ** 30, indexBytes: 2 ** 30, processor: 0 }];
const STOPPING = { 5: { report: { leaving: true, keepsCopy: true, loads } } };
const BEGIN = { type: 'begin-restart', member, graceMs: 3_200_000 } as const;
const END = { type: 'end-restart', member } as const;
const LISTED = applyAll(MAP, [BEGIN]);

test('a stopping node is listed once, before it leaves its groups', () => {
  expect(planMapChange(MAP, observe(MAP, 5, STOPPING))).toEqual(BEGIN);
  expect(planMapChange(MAP, observe(MAP, 5, STOPPING), new Set([1]))).toBeUndefined();
  expect(planMapChange(LISTED, observe(LISTED, 5, STOPPING))).toMatchObject({ type: 'remove', member });
});

test('no node is listed that saves nothing', () => {
  for (const report of [{ leaving: true, loads }, { keepsCopy: true }])
    expect(planRestartBegin(MAP, observe(MAP, 5, { 5: { report } }))).toBeUndefined();
});

test('the grace period covers all workers of the machine', () => {
  const workers = new Map([4, 5].map((number) => [node(number), { machine: node(4), workers: 2, zone: '' }]));
  const observed = observe(MAP, 5, { ...STOPPING, 3: { report: { loads } }, 4: { report: { loads } } }, { workers });
  expect(planRestartBegin(MAP, observed)).toEqual({ ...BEGIN, graceMs: 2 * BEGIN.graceMs });
});

test('a leader that has never heard the node adds the grace period to --replace-after', () => {
  const isDeadAfter = (ms: number): boolean =>
    isPresumedDead(observe(LISTED, 4, {}, { replaceAfterMs: 600_000, leaderSinceMs: NOW - ms }), member.nodeId);
  expect([3_799_999, 3_800_000].map(isDeadAfter)).toEqual([false, true]);
});

test('after a full stop, successors wait longer for a large node', () => {
  const planAfter = (joinedMsAgo: number): string | undefined => {
    const successors = [1, 2, 3, 4].map((number) => {
      const { incarnation } = incarnationOf(number);
      const resumes = [{ group: 0, incarnation, isJournaled: false, isPartial: false, logs: [] }];
      return [number, { incarnation: 2, leased: false, joinedMsAgo, report: { resumes } }] as const;
    });
    return planMapChange(LISTED, observe(LISTED, 4, Object.fromEntries(successors), { members: nodes(5) }))?.type;
  };
  expect([106_999, 107_000].map(planAfter)).toEqual([undefined, 'resume']);
});

test('a restart ends when the successor is in sync everywhere, and repeated commands then have no effect', () => {
  const successions = [{ member, successor: incarnationOf(5, 2).incarnation }];
  const resumes = MAP.groups.map(({ id }) => ({ type: 'resume', group: id, epoch: 1, successions }) as const);
  const observed = observe(LISTED, 5, { 5: { incarnation: 2 } });
  expect(planRestartEnd(LISTED, observe(LISTED, 5, STOPPING))).toBeUndefined();
  expect(planRestartEnd(applyAll(LISTED, resumes.slice(1)), observed)).toBeUndefined();
  expect(planRestartEnd(applyAll(LISTED, resumes), observed)).toEqual(END);
  const ended = applyAll(LISTED, [...resumes, END]);
  expect(encodeMap(ended)[0]).toBe(5);
  for (const command of [BEGIN, END]) expect(applyMapCommand(ended, command, 99)).toBe(ended);
});

test('the list survives encoding and the start of a reshape', () => {
  const reshaping = applyAll(LISTED, [{ type: 'begin-reshape', version: 0, k: 2, m: 1, holders: [nodes(3)] }]);
  expect(reshaping.restarts).toEqual(LISTED.restarts);
  for (const map of [LISTED, reshaping]) expect(decodeMap(encodeMap(map))).toEqual(map);
  for (const command of [BEGIN, END]) expect(decodeMapCommand(encodeMapCommand(command))).toEqual(command);
});
