/**
 * Extracts the inputs of the health ledger from debug logs, and replays them (docs/internals/slow-nodes.md). A recording
 * consists of JSON lines: a Header, and then one Round per line.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { assertNever } from '../../src/base/assert.js';
import { planExclusion } from '../../src/core/cluster/health/exclusion.js';
import { HealthLedger, type RoundContext } from '../../src/core/cluster/health/health-ledger.js';
import {
  decodeReport,
  decodeRound,
  LEDGER_INPUT_MESSAGE,
  type LedgerInput,
} from '../../src/core/cluster/health/ledger-inputs.js';
import { type Cause, isExcluded, NO_HEALTH } from '../../src/core/cluster/health/node-health.js';

export interface Verdict {
  /** The first cause of each node that has been a suspect in any round. */
  readonly suspects: Record<string, Cause>;
  /** The nodes that have been excluded in any round, sorted. */
  readonly excluded: readonly string[];
}

interface Header {
  readonly description: string;
  readonly expected: Verdict;
}

type Round = [leader: string, ...inputs: LedgerInput[]];

/** Returns a recording of all `*.log` files in the folder. By default it expects no suspect. */
export function recordingFromLogs(
  folder: string,
  description: string,
  expected: Verdict = { suspects: {}, excluded: [] },
): string {
  const lines = readdirSync(folder)
    .filter((name) => name.endsWith('.log'))
    .flatMap((name) => readFileSync(join(folder, name), 'utf8').split('\n'))
    .filter((line) => line.endsWith(`"msg":"${LEDGER_INPUT_MESSAGE}"}`))
    // A killed process may leave part of a line, to which its successor appends.
    .map((line) => line.slice(line.lastIndexOf('{"level"')))
    .map((line) => JSON.parse(line) as Record<'time' | 'node' | 'input', string>)
    .sort((a, b) => Date.parse(a.time) - Date.parse(b.time));
  const rounds: Round[] = [];
  const unfinished = new Map<string, Round>();
  for (const { node, input: text } of lines) {
    const input = JSON.parse(text) as LedgerInput;
    const round: Round = [...(unfinished.get(node) ?? [node]), input];
    if (input[0] === 'round') rounds.push(round);
    unfinished.set(node, input[0] === 'round' ? [node] : round);
  }
  return [{ description, expected }, ...rounds].map((line) => `${JSON.stringify(line)}\n`).join('');
}

export function parseRecording(text: string): Header & { readonly rounds: readonly Round[] } {
  const [header = '', ...rounds] = text.trimEnd().split('\n');
  return { ...(JSON.parse(header) as Header), rounds: rounds.map((line) => JSON.parse(line) as Round) };
}

export function replay(rounds: readonly Round[]): Verdict {
  const suspects: Verdict['suspects'] = {};
  const excluded = new Set<string>();
  // A deposed leader may continue for a while beside its successor.
  const ledgers = new Map<string, HealthLedger>();
  let published = NO_HEALTH;
  for (const [leader, ...inputs] of rounds) {
    let ledger = ledgers.get(leader) ?? new HealthLedger(published);
    for (const input of inputs) {
      if (input[0] === 'elected') ledger = new HealthLedger(published);
      else if (input[0] === 'report') ledger.onReport(input[1], input[2], decodeReport(input[3]));
      else if (input[0] === 'removed') ledger.onRemoved(input[1], input[2], input[3]);
      else if (input[0] === 'readmitted') ledger.readmit(input[1]);
      else if (input[0] === 'round') endRound(ledger, decodeRound(input[1]));
      else assertNever(input, 'ledger input');
    }
    ledgers.set(leader, ledger);
    published = ledger.health;
    for (const record of ledger.suspects) {
      suspects[record.nodeId] ??= record.cause;
      if (isExcluded(record)) excluded.add(record.nodeId);
    }
  }
  return { suspects, excluded: [...excluded].sort() };
}

/** A recording has no cluster map, so exclusion follows the rules of raft mode. */
function endRound(ledger: HealthLedger, context: RoundContext): void {
  const { members, machineOf } = context;
  ledger.endRound(context);
  const silent = members.filter((nodeId) => !ledger.isReporting(nodeId));
  ledger.decide((suspect) =>
    planExclusion(suspect, { rivals: ledger.rivals, machineOf, silent, registry: undefined, ecc: undefined }),
  );
}
