/**
 * `npm run bench -- ecc` compares ecc mode with Raft mode on the same number of real processes, in one run. It measures
 * the cluster's bytes per entry; the longest stall when a node is killed, and when it is gracefully stopped and
 * rejoins; and the cost of many groups. Options:
 *
 *   --quick                       fewer entries, rounds and sizes: minutes instead of a good half hour
 *   --only=memory|groups|stall|handover    one part, or several with commas between them
 *   --nodes=3|5                   memory of the clusters of this size only: RS(2,1) or RS(3,2)
 *   --entries=10000,100000        memory at these numbers of entries; groups at the first of them
 *   --json                        one JSON object instead of tables
 *
 * The largest clusters need 6 GiB of memory, and Raft mode needs as much disk space.
 */
import { measureGroups, type GroupsPlan } from './ecc/groups.js';
import { measureHandOvers, type HandOverPlan } from './ecc/hand-over.js';
import { measureMemory, type MemoryPlan } from './ecc/memory.js';
import { RS_2_1, RS_3_2 } from './ecc/shapes.js';
import { measureStalls, type StallPlan } from './ecc/stall.js';
import { groupsTable, handOverTable, memoryTable, breakdownTable, stallTable } from './ecc/tables.js';
import { MACHINE, refuse, parseFlags } from './shared/command-line.js';

interface BenchPlan {
  readonly memory: MemoryPlan;
  readonly groups: GroupsPlan;
  readonly stall: StallPlan;
  readonly handover: HandOverPlan;
}

const PARTS = ['memory', 'groups', 'stall', 'handover'] as const satisfies readonly (keyof BenchPlan)[];

const SIZES = [
  { keyBytes: 8, valueBytes: 9 },
  { keyBytes: 16, valueBytes: 100 },
  { keyBytes: 16, valueBytes: 1024 },
] as const;

/** With the first memory limit, a new cluster has one group per node, and with the second the default number. */
const GROUPS: GroupsPlan = {
  code: RS_3_2,
  size: { keyBytes: 16, valueBytes: 150 },
  entries: 1_000_000,
  limitsMib: [640, 1_440],
};

const FULL: BenchPlan = {
  memory: { codes: [RS_3_2, RS_2_1], sizes: SIZES, counts: [10_000, 100_000, 1_000_000] },
  groups: GROUPS,
  stall: { code: RS_3_2, rounds: 5 },
  handover: { code: RS_3_2, rounds: 3 },
};

const QUICK: BenchPlan = {
  memory: { codes: [RS_3_2, RS_2_1], sizes: SIZES, counts: [10_000, 100_000] },
  groups: { ...GROUPS, entries: 100_000 },
  stall: { code: RS_3_2, rounds: 1 },
  handover: { code: RS_3_2, rounds: 1 },
};

const flags = parseFlags({ quick: false, json: false, nodes: undefined, entries: undefined, only: PARTS.join(',') });
const wanted = flags.only.split(',');
const unknown = wanted.find((part) => !PARTS.some((known) => known === part));
if (unknown !== undefined) refuse(`--only takes ${PARTS.join(', ')}; got "${unknown}"`);

const plan = flags.quick ? QUICK : FULL;
const show = (table: string): void => void (flags.json || process.stdout.write(`\n${table}\n`));
const results: Record<string, unknown> = {
  machine: MACHINE,
};

if (wanted.includes('memory')) {
  const codes = plan.memory.codes.filter(({ k, m }) => flags.nodes === undefined || k + m === Number(flags.nodes));
  const counts = flags.entries?.split(',').map(Number) ?? plan.memory.counts;
  const rows = await measureMemory({ ...plan.memory, codes, counts });
  results.memory = rows;
  show(memoryTable(rows));
  show(breakdownTable(rows));
}
if (wanted.includes('groups')) {
  const entries = Number(flags.entries?.split(',')[0] ?? plan.groups.entries);
  const rows = await measureGroups({ ...plan.groups, entries });
  results.groups = rows;
  show(groupsTable(rows));
}
if (wanted.includes('stall')) {
  const rows = await measureStalls(plan.stall);
  results.stall = rows;
  show(stallTable(rows));
}
if (wanted.includes('handover')) {
  const rows = await measureHandOvers(plan.handover);
  results.handover = rows;
  show(handOverTable(rows));
}
if (flags.json) process.stdout.write(`${JSON.stringify(results, null, 2)}\n`);
