import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import {
  encodeReport,
  encodeRound,
  LEDGER_INPUT_MESSAGE,
  type LedgerInput,
} from '../../src/core/cluster/health/ledger-inputs.js';
import { NODES, reportsOf } from '../core/cluster/health/some-reports.js';
import { parseRecording, recordingFromLogs, replay } from './health-recording.js';

test('the logs of successive leaders form one recording, despite torn lines', () => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-health-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const leaders = ['n3', 'n3', 'n3', 'n3', 'n3', 'n2'];
  for (const [second, node] of leaders.entries()) {
    const append = (text: string): void => appendFileSync(join(folder, `${node}.log`), text);
    const fields = { level: 'debug', time: new Date(1000 * second), node };
    const log = (input: LedgerInput): void =>
      append(`${JSON.stringify({ ...fields, input: JSON.stringify(input), msg: LEDGER_INPUT_MESSAGE })}\n`);
    for (const [nodeId, report] of reportsOf({ flushMs: 200 })) log(['report', nodeId, 1, encodeReport(report)]);
    log(['round', encodeRound({ members: NODES, machineOf: String, resyncing: new Set() })]);
    append('other output\n{"level":"debug","ti');
  }
  const { rounds } = parseRecording(recordingFromLogs(folder, 'a slow disk'));
  expect(rounds.map(([leader]) => leader)).toEqual(leaders);
  expect(replay(rounds)).toEqual({ suspects: { n1: 'disk' }, excluded: ['n1'] });
});
