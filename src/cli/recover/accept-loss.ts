/**
 * Implements `cluster recover --accept-data-loss` and `--roll-back`: describes what will be lost, asks for confirmation
 * and declares the loss.
 */
import { createInterface } from 'node:readline/promises';
import { setTimeout as delay } from 'node:timers/promises';
import type { Connection } from '../../admin/connection.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import type { GroupLossReport } from '../../core/cluster/loss/loss-report.js';
import { countPartitions, type MapReport } from '../../core/cluster/map/map-report.js';
import type { AcceptedLoss } from '../../core/cluster/map/observations.js';
import { recoveryState } from '../../core/recovery/recovery-state.js';
import { acceptLosses, fetchLosses } from '../../net/grpc/cluster-client.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { explain, emptyRestartSteps } from '../../service/reports/status/explanation.js';
import { summary } from '../../service/reports/status/sentences.js';
import { callCluster } from '../../admin/call-cluster.js';
import { startCommand } from '../hints/start-command.js';
import { fetchReport } from '../../admin/report-source.js';
import { plainTable } from '../tables/tables.js';
import { describeCopies, preparingNodes, rolledBack, splitByReadiness } from './older-copies.js';

/** The request timeout, which is longer than a node waits for the declaration to take effect. */
const DECLARE_MS = 15_000;
const MAX_TRIES = 3;
const POLL_MS = 250;

const WITH_COPIES =
  'Older copies exist of partitions that would restart empty, and are discarded. To keep them: ' +
  '`dcache cluster recover --roll-back`.';
const NO_USABLE_COPY =
  'No running node has a usable older copy of a lost partition. A copy on disk is not used if it predates an earlier ' +
  "loss of its group or the removal of a compression dictionary; the node's log then says so.";
const WITHOUT_COPIES = 'To continue without the data: `dcache cluster recover --accept-data-loss`.';

export interface AcceptLossDeps {
  readonly flags: Connection;
  readonly print: (text: string) => void;
  /** Asks the operator for confirmation. Undefined if there is no terminal to ask on. */
  readonly confirm: ((question: string) => Promise<boolean>) | undefined;
  /** Whether --yes has already confirmed the loss. */
  readonly isConfirmed: boolean;
  /** Set for a rollback, with how long to wait for nodes that are still preparing their copies. */
  readonly rollBack?: { readonly waitMs: number } | undefined;
}

export interface AcceptedLosses {
  readonly losses: readonly GroupLossReport[];
  readonly accepted: boolean;
}

/**
 * Resolves with `accepted` false if no group is lost or the operator declines. Rejects with INVALID_ARGUMENT if
 * confirmation cannot be requested.
 */
export async function acceptDataLoss(deps: AcceptLossDeps): Promise<AcceptedLosses> {
  const { flags, print, rollBack } = deps;
  const found = await preparedLosses(deps);
  const report = await fetchReport(flags);
  const { map } = report;
  if (found.length === 0 || map === undefined) {
    print(
      [`No group is lost: there is no data loss to accept.\n${summary(report)}`, ...alternatives(report)].join('\n'),
    );
    return { losses: found, accepted: false };
  }
  const restorable = found.filter(({ copies }) => copies.length > 0);
  if (rollBack !== undefined && restorable.length === 0) {
    print(`${NO_USABLE_COPY} ${WITHOUT_COPIES}`);
    return { losses: found, accepted: false };
  }
  const { ready, notice } = splitByReadiness(rollBack === undefined ? [] : restorable);
  if (notice !== undefined && ready.length === 0) throw new DcacheError('NOT_ENOUGH_NODES', notice);
  if (notice !== undefined) print(`Not all groups can be rolled back now: ${notice}.\n`);
  const losses = rollBack === undefined ? found : ready.map((loss) => rolledBack(loss, map));
  print(describeLoss(losses, map));
  if (rollBack !== undefined) print(`\n${describeCopies(losses, Date.now())}`);
  else if (restorable.length > 0) print(WITH_COPIES);
  const missing = [...new Set(losses.flatMap((loss) => loss.missing))].sort();
  if (missing.length > 0) {
    throw new DcacheError('NOT_ENOUGH_NODES', describeNeededNodes(missing, report));
  }
  if (!(await confirmLoss(deps))) return { losses, accepted: false };
  const decisions = losses.map(({ group, epoch, copies }) => ({
    group,
    epoch,
    rollBackTo: rollBack === undefined ? [] : copies.map(({ joinIndex }) => joinIndex),
  }));
  await declare(flags, decisions);
  const done =
    rollBack === undefined
      ? 'The data loss is declared, and the cluster continues with the remaining data'
      : 'The partitions are rolled back';
  print(`${done}. Status shows the loss until \`dcache cluster recover --acknowledge-loss\`.`);
  if (rollBack !== undefined && restorable.length < found.length)
    print(`Other groups have lost data of which no copy exists. ${WITHOUT_COPIES}`);
  return { losses, accepted: true };
}

/** Fetches the losses. For a rollback, it waits until all copies can be used, or the time is up. */
async function preparedLosses({ flags, print, rollBack }: AcceptLossDeps): Promise<readonly GroupLossReport[]> {
  const startedAtMs = performance.now();
  for (let polls = 0; ; polls++) {
    const losses = await callCluster(flags, fetchLosses);
    const preparing = preparingNodes(losses);
    if (rollBack === undefined || preparing.length === 0) return losses;
    if (performance.now() - startedAtMs >= rollBack.waitMs) return losses;
    if (polls === 0)
      print(`Waiting for ${names(preparing)} to prepare older copies; \`--wait 0s\` uses only those that are ready.`);
    await delay(POLL_MS);
  }
}

/**
 * Lists what the operator can do. While nodes that may return with their data are down, there is nothing to decide, but
 * there is something to do.
 */
export function alternatives(report: ClusterReport): readonly string[] {
  const { toDo } = explain(report, recoveryState(report, new Map()), startCommand);
  if (toDo.length === 0) return [];
  return ['', 'What you can do:', ...toDo.map((step) => `  - ${step}`)];
}

/** Lists the steps that bring up the missing nodes, ending with running this command again. */
export function describeNeededNodes(missing: readonly string[], report: ClusterReport): string {
  const steps = missing.flatMap((nodeId) => emptyRestartSteps(nodeId, report, startCommand));
  const message = `partitions restart empty on ${missing.join(', ')}, so a node with that id must be up first`;
  return [`${message}:`, ...steps.map((step) => `  - ${step}`), 'Then run this command again.'].join('\n');
}

/**
 * Declares the losses. The confirmation applies to these epochs only. Losses that a new leader has not received, or
 * only in part, are sent again.
 */
async function declare(flags: AcceptLossDeps['flags'], losses: readonly AcceptedLoss[]): Promise<void> {
  let left = losses;
  for (let tries = 1; left.length > 0; tries++) {
    try {
      await callCluster(flags, (address, timeoutMs, dialer) =>
        acceptLosses(address, left, Math.max(timeoutMs, DECLARE_MS), dialer),
      );
      return;
    } catch (error) {
      if (asDcacheError(error).outcome !== 'unknown' || tries >= MAX_TRIES) throw error;
    }
    const now = await callCluster(flags, fetchLosses);
    left = losses.filter(({ group, epoch }) => now.some((loss) => loss.group === group && loss.epoch === epoch));
  }
}

async function confirmLoss({ confirm, isConfirmed, rollBack }: AcceptLossDeps): Promise<boolean> {
  if (isConfirmed) return true;
  if (confirm === undefined) {
    throw new DcacheError('INVALID_ARGUMENT', 'no data was discarded: pass --yes to accept the loss');
  }
  return confirm(rollBack === undefined ? 'Continue without the lost data?' : 'Roll back to these copies?');
}

const OUTCOMES: Readonly<Record<string, string>> = {
  kept: 'kept',
  decoded: 'partly',
  emptied: 'lost',
  'rolled-back': 'rolled back',
};

/**
 * Describes the effect of declaring a loss for the operator who must decide: a table of the groups, followed by the
 * totals for the cluster.
 */
export function describeLoss(losses: readonly GroupLossReport[], map: MapReport): string {
  const k = Math.max(0, ...losses.map(({ fates }) => fates.length));
  const partitions = Array.from({ length: k }, (_, position) => `partition ${position}`);
  const table = plainTable(
    ['group', 'lost', 'unreachable', 'intact', ...partitions],
    losses.map(({ group, over, silent, survivors, fates }) => [
      group,
      names(over),
      names(silent),
      names(survivors),
      ...fates.map((fate) => OUTCOMES[fate] ?? fate),
      ...new Array<string>(k - fates.length).fill('-'),
    ]),
  );
  return [table, '', ...sentences(losses, map)].join('\n');
}

function sentences(losses: readonly GroupLossReport[], map: MapReport): string[] {
  const total = countPartitions(map.groups);
  const silent = [...new Set(losses.flatMap((loss) => loss.silent))].sort();
  const damaged = losses.filter(({ over, silent: quiet }) => over.length + quiet.length === 0);
  return [
    ...damaged.map(({ group, survivors, fates }) =>
      survivors.length < fates.length
        ? `In group ${group} the shards of out-of-sync nodes could not replace all that is lost: the keys in ` +
          'undecodable segments are lost.'
        : `In group ${group} no node is lost, but more shards are corrupt than its parity tolerates: the keys in ` +
          'undecodable segments are lost.',
    ),
    `Of the ${total} partitions of the cluster, ${map.reshape === undefined ? `each with ${share(1, total)} of the slots` : 'which differ in size during the reshape'}:`,
    counted(losses, 'emptied', total, 'restart empty: none of their data survives'),
    counted(
      losses,
      'decoded',
      total,
      'keep their newest writes and what can still be decoded; their other keys are lost',
    ),
    counted(losses, 'rolled-back', total, 'return to an older state'),
    counted(losses, 'kept', total, 'lose nothing'),
    silent.length === 0
      ? ''
      : `If ${names(silent)} came back first, less data would be lost: wait for that if possible.`,
  ].filter((line) => line !== '');
}

function counted(losses: readonly GroupLossReport[], fate: string, total: number, what: string): string {
  const count = losses.flatMap(({ fates }) => fates).filter((each) => each === fate).length;
  return count === 0 ? '' : `  ${count} (${share(count, total)}) ${what}`;
}

/** Formats a percentage, for example "20%". */
function share(part: number, total: number): string {
  return `${Math.round((100 * part) / Math.max(1, total))}%`;
}

function names(list: readonly string[]): string {
  return list.length === 0 ? '-' : list.join(', ');
}

/**
 * Returns a function that asks the operator at the terminal, or undefined without a terminal. It prompts on stderr to
 * keep stdout for the result, and accepts only "yes".
 */
export function confirmWithOperator(): ((question: string) => Promise<boolean>) | undefined {
  if (!process.stdin.isTTY || !process.stderr.isTTY) return undefined;
  return async (question) => {
    const lines = createInterface({ input: process.stdin, output: process.stderr });
    try {
      return (await lines.question(`${question} Type "yes": `)).trim().toLowerCase() === 'yes';
    } finally {
      lines.close();
    }
  };
}
