import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import { StartCommands } from '../../../src/node/monitoring/start-commands.js';
import { recordingLogger } from '../../support/recording-logger.js';

let folder: string;
let starts: StartCommands;

beforeEach(() => {
  vi.useFakeTimers();
  folder = mkdtempSync(join(tmpdir(), 'dcache-starts-'));
  starts = new StartCommands(folder, recordingLogger());
});
afterEach(async () => {
  starts.stop();
  await starts.saved;
  vi.useRealTimers();
  rmSync(folder, { recursive: true });
});

const viewOf = (...missing: string[]): ClusterView =>
  ({ nodeId: 'n1', members: ['n1', 'n2', 'n3'].map((nodeId) => ({ nodeId })), missing }) as unknown as ClusterView;

test('the last start command of a peer is known after this node restarts', async () => {
  starts.record({ nodeId: 'n3', startCommand: 'dcache node start --id n3 --data-dir /a' });
  starts.record({ nodeId: 'n3', startCommand: 'dcache node start --id n3 --data-dir /b' });
  await starts.saved;
  const again = new StartCommands(folder, recordingLogger());
  expect(again.commandOf('n3')).toBe('dcache node start --id n3 --data-dir /b');
  expect(again.commandOf('n2')).toBe('');
});

test('a node of an earlier release reports none, and a corrupt file is ignored', () => {
  starts.record({ nodeId: 'n3', startCommand: '' });
  expect(starts.commandOf('n3')).toBe('');
  writeFileSync(join(folder, 'start-commands.json'), '{"n3": "dca');
  expect(new StartCommands(folder, recordingLogger()).commandOf('n3')).toBe('');
});

test('each peer is queried until it responds, and again after it has been down', () => {
  const queried: string[] = [];
  starts.onView(viewOf('n3'));
  starts.start(({ nodeId }) => Promise.resolve(void queried.push(nodeId)));
  vi.advanceTimersByTime(4_000);
  expect(queried).toEqual(['n2', 'n2']);
  starts.record({ nodeId: 'n2', startCommand: 'x' });
  starts.onView(viewOf());
  vi.advanceTimersByTime(2_000);
  expect(queried).toEqual(['n2', 'n2', 'n3']);
  starts.record({ nodeId: 'n3', startCommand: 'y' });
  starts.onView(viewOf('n2'));
  starts.onView(viewOf());
  vi.advanceTimersByTime(2_000);
  expect(queried.slice(3)).toEqual(['n2']);
});

test('a wide cluster is queried four nodes at a time, and those that do not respond delay no other', () => {
  const queried: string[] = [];
  const members = Array.from({ length: 7 }, (_, index) => ({ nodeId: `n${index + 1}` }));
  starts.onView({ nodeId: 'n5', members, missing: [] } as unknown as ClusterView);
  starts.start(({ nodeId }) => Promise.resolve(void queried.push(nodeId)));
  vi.advanceTimersByTime(2_000);
  expect(queried.splice(0)).toEqual(['n6', 'n7', 'n1', 'n2']);
  vi.advanceTimersByTime(2_000);
  expect(queried).toEqual(['n3', 'n4', 'n6', 'n7']);
});
