/** Parses the arguments of `npm run nemesis`, and defines its help text. */
import { parseArgs } from 'node:util';
import { DcacheError } from '../../src/base/errors.js';
import { isMode, type Mode } from '../../src/base/ids.js';
import { resolveShape, toleratedFailures, type ClusterShape } from '../../src/bench/cluster/shape.js';
import { checkCode, type Code } from '../../src/core/cluster/code-layout.js';
import { isPersist, type Persist, PERSIST_CHOICE } from '../../src/core/cluster/membership/members.js';
import { FAULT_KINDS, GRAY_KINDS, isOutage, kindsFor, toleratedKindsFor, type FaultKind } from './faults.js';
import { NAMESPACE_FAULT_KINDS } from './namespaces.js';
import { type Program, PROGRAMS } from './programs/job-program.js';
import { isProtocol, type Protocol } from './protocols.js';

export const EXIT_CODES = { passed: 0, violation: 1, usage: 2, stuck: 3, defect: 4, undecided: 5 } as const;

export const HELP = `npm run nemesis -- [flags]

Starts a cluster of real processes with something on every link, lets clients work, and does to it what a seed says: kills, pauses,
stops and restarts nodes, cuts, slows and breaks links, never more at once than the cluster tolerates. It also kills more
nodes than that, or all, which must lose nothing either. After each round of 20 to 60 s everything
is mended, the cluster has to be whole again within a bound, another client reads every key, and the history
of all requests is judged by the checker of linearizability.

  --mode raft|ecc     ecc by default
  --nodes N           raft: 3, ecc: 5 by default; at least 3
  --k K, --m M        the code of ecc mode, by the number of nodes by default: RS(3,2) for 5, RS(2,1) for 3
  --reshape K+M       reshapes the cluster to that code and back, again and again
  --protocol HOW      by which clients work: grpc, the default; near, the same with near caches; redis; or redis-cluster, which asks the node that leads a key
  --channels          a publisher and a subscriber at each node as well: messages come in order, once, behind their writes, and
                      all of them unless the way between their two nodes is disturbed
  --combined          instead of checking histories, requires that clients of healthy nodes and of the library get only exact
                      replies, with nearly full memory, compression, floods, lost disks, backups, reshapes and membership changes at once.
                      It needs redis-server, and defaults to 4 nodes, RS(2,1) and --reshape 3+1. Even seeds use --persist always
  --full              with --combined, fills the memory so far that nodes evict
  --overwrites        in ecc mode, also fills the nodes as advised and overwrites that data; ends with a scrub, and reads all of it
                      after killing m nodes
  --seed S            1 by default; even seeds run without compression, except with --combined
  --round R           begins with round R, 1 by default: what was drawn for it is drawn again, though the cluster is a new one
  --minutes M         how long, 1 by default; fractions too
  --only KIND,KIND    only these kinds of faults: ${FAULT_KINDS.slice(0, 8).join(', ')},
                      ${FAULT_KINDS.slice(8, -GRAY_KINDS.length).join(', ')}
  --gray              adds faults that degrade a node: ${GRAY_KINDS.join(', ')}. With slow-disk, even seeds use --persist always
  --persist SETTING   in ecc mode, replaces the nodes' default; off and stop leave out crash-many and crash-all
  --network HOW       what lies between the nodes: proxies, TCP proxies of this program, the default; or namespaces, of Linux, where cuts
                      lose packets, and only nodes and cuts fail
  --whole-within S    the bound, 120 s by default, which allows for the longest probation
  --output FOLDER     histories, faults and logs; dist/nemesis/MODE-NODES-SEED by default, with the protocol behind it if it is not grpc
  --trace             prints every fault
  --judge FILE        judges a history that was saved, and does nothing else
  --help

npm run nemesis -- --programs [--only bullmq,celery,rq,sidekiq] [--jobs N] [--sentinel] [--output FOLDER]

Has each job queue that is installed add and work N jobs (50000) on three nodes of raft mode, while the leader is killed every 20 s, and once
all nodes are. Each acknowledged job has to be worked, and no worker may stop. BullMQ is found by BULLMQ or NODE_PATH, Celery and RQ 2
by QUEUES_PYTHON, PYTHON or python3, and Sidekiq by ruby.
With --sentinel the same is done to redis-server with a replica and Sentinel.

Exit codes:
  0  passed
  1  a promise was broken: a history is not linearizable, an acknowledged value is gone
  2  the arguments cannot be used
  3  the cluster did not become whole, or answered nobody, within the bound
  4  a node has ended by itself, or this program failed
  5  --judge: too many unknown outcomes to decide`;

export interface RunArguments {
  readonly shape: ClusterShape;
  readonly protocol: Protocol;
  readonly hasChannels?: boolean;
  readonly isCombined?: boolean;
  readonly isFull?: boolean;
  readonly hasOverwrites?: boolean;
  readonly persist?: Persist | undefined;
  readonly reshapeTo?: Code | undefined;
  readonly seed: number;
  readonly firstRound: number;
  readonly lengthMs: number;
  /** At least one. */
  readonly kinds: readonly FaultKind[];
  readonly network: 'proxies' | 'namespaces';
  readonly redundancyBoundMs: number;
  readonly output: string | undefined;
  readonly trace: boolean;
}

export interface SoakArguments {
  readonly programs: readonly Program[];
  readonly servers: 'dcache' | 'sentinel';
  readonly jobs: number;
  readonly output: string | undefined;
}

export type Arguments =
  | { readonly type: 'soak'; readonly soak: SoakArguments }
  | { readonly type: 'run'; readonly run: RunArguments }
  | { readonly type: 'judge'; readonly file: string }
  | { readonly type: 'help' };

/** Returns the options, or the reason why the arguments are invalid. */
export function parseArguments(args: readonly string[]): Arguments | string {
  try {
    return args.includes('--programs') ? parseSoak(args) : parse(args);
  } catch (error) {
    if (!(error instanceof TypeError) && !(error instanceof DcacheError)) throw error;
    return error.message;
  }
}

function parseSoak(args: readonly string[]): Arguments | string {
  const { values } = parseArgs({
    args: [...args],
    options: {
      programs: { type: 'boolean' },
      only: { type: 'string', default: PROGRAMS.join(',') },
      jobs: { type: 'string', default: '50000' },
      sentinel: { type: 'boolean', default: false },
      output: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return { type: 'help' };
  const names = values.only.split(',');
  const programs = PROGRAMS.filter((name) => names.includes(name));
  if (programs.length < names.length)
    return `--only takes ${PROGRAMS.join(', ')} with --programs, not "${values.only}"`;
  const jobs = Number(values.jobs);
  if (!Number.isSafeInteger(jobs) || jobs < 1) return `--jobs is an integer from 1, not "${values.jobs}"`;
  return {
    type: 'soak',
    soak: { programs, jobs, servers: values.sentinel ? 'sentinel' : 'dcache', output: values.output },
  };
}

function parse(args: readonly string[]): Arguments | string {
  const { values } = parseArgs({
    args: [...args],
    options: {
      mode: { type: 'string', default: 'ecc' },
      nodes: { type: 'string' },
      k: { type: 'string' },
      m: { type: 'string' },
      reshape: { type: 'string' },
      protocol: { type: 'string', default: 'grpc' },
      channels: { type: 'boolean', default: false },
      combined: { type: 'boolean', default: false },
      gray: { type: 'boolean', default: false },
      full: { type: 'boolean', default: false },
      overwrites: { type: 'boolean', default: false },
      seed: { type: 'string', default: '1' },
      round: { type: 'string', default: '1' },
      minutes: { type: 'string', default: '1' },
      only: { type: 'string' },
      persist: { type: 'string' },
      network: { type: 'string', default: 'proxies' },
      'whole-within': { type: 'string', default: '120' },
      output: { type: 'string' },
      trace: { type: 'boolean', default: false },
      judge: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return { type: 'help' };
  if (values.judge !== undefined) return { type: 'judge', file: values.judge };
  const { mode, protocol, network, output, trace } = values;
  if (!isMode(mode)) return `--mode is raft or ecc, not "${mode}"`;
  if (!isProtocol(protocol)) return `--protocol is grpc, redis or redis-cluster, or near, not "${protocol}"`;
  const seed = Number(values.seed);
  if (!Number.isSafeInteger(seed) || seed < 0) return `--seed is a whole number, not "${values.seed}"`;
  const firstRound = Number(values.round);
  if (!Number.isSafeInteger(firstRound) || firstRound < 1) return `--round is an integer from 1, not "${values.round}"`;
  const lengthMs = Number(values.minutes) * 60_000;
  if (!(lengthMs > 0)) return `--minutes is a number above 0, not "${values.minutes}"`;
  const redundancyBoundMs = Number(values['whole-within']) * 1_000;
  if (!(redundancyBoundMs > 0)) return `--whole-within is a number of seconds above 0, not "${values['whole-within']}"`;
  const { persist } = values;
  if (persist !== undefined && !isPersist(persist)) return `--persist is ${PERSIST_CHOICE}, not "${persist}"`;
  if (persist !== undefined && mode !== 'ecc') return '--persist needs ecc mode';
  if (network !== 'proxies' && network !== 'namespaces') return `--network is proxies or namespaces, not "${network}"`;
  const { combined: isCombined } = values;
  if (isCombined && (values.channels || protocol !== 'grpc')) return '--combined excludes --channels and --protocol';
  if (values.full && !isCombined) return '--full needs --combined';
  if (values.overwrites && (isCombined || mode !== 'ecc' || values.reshape !== undefined))
    return '--overwrites needs ecc mode, and excludes --combined and --reshape';
  if (isCombined && (values.nodes ?? values.k ?? values.m) === undefined) {
    values.nodes = '4';
    if (mode === 'ecc') [values.k, values.m, values.reshape] = ['2', '1', values.reshape ?? '3+1'];
  }
  const possible = [...(isCombined ? toleratedKindsFor(mode) : kindsFor(mode)), ...(values.gray ? GRAY_KINDS : [])]
    .filter((kind) => network === 'proxies' || NAMESPACE_FAULT_KINDS.includes(kind))
    .filter((kind) => !isOutage(kind) || (persist !== 'off' && persist !== 'stop'));
  const kinds = kindsOf(possible, values.only);
  if (typeof kinds === 'string') return kinds;
  const shape = shapeOf(mode, values);
  if (toleratedFailures(shape) < 1) return 'the cluster tolerates no failure; --nodes is at least 3';
  const minNodes = 1 + (shape.code === undefined ? 3 : shape.code.k + shape.code.m);
  if (isCombined && shape.nodes < minNodes) return `--combined removes a node, so --nodes is at least ${minNodes}`;
  const [k = NaN, m = NaN] = values.reshape?.split('+').map(Number) ?? [];
  if (values.reshape !== undefined && (mode !== 'ecc' || m < 1 || checkCode(k, m, shape.nodes) !== undefined))
    return `--reshape takes a code with parity for the nodes of ecc mode, like 4+1, not "${values.reshape}"`;
  const reshapeTo = values.reshape === undefined ? undefined : { k, m };
  const plan = {
    isCombined,
    isFull: values.full,
    hasOverwrites: values.overwrites,
    persist,
    reshapeTo,
    shape,
    protocol,
    hasChannels: values.channels,
    seed,
    firstRound,
    lengthMs,
    redundancyBoundMs,
  };
  return { type: 'run', run: { ...plan, kinds, network, output, trace } };
}

/** Throws INVALID_ARGUMENT or CONFIG_INVALID. */
function shapeOf(
  mode: Mode,
  given: { readonly nodes?: string | undefined; readonly k?: string | undefined; readonly m?: string | undefined },
): ClusterShape {
  const number = (text: string | undefined): number | undefined => (text === undefined ? undefined : Number(text));
  return resolveShape({ mode, nodes: number(given.nodes), k: number(given.k), m: number(given.m) });
}

function kindsOf(possible: readonly FaultKind[], only: string | undefined): readonly FaultKind[] | string {
  if (only === undefined) return possible;
  const names = only.split(',');
  const unknown = names.find((name) => !possible.some((kind) => kind === name));
  if (unknown !== undefined) return `--only takes kinds of faults: ${possible.join(', ')}. "${unknown}" is none.`;
  return possible.filter((kind) => names.includes(kind));
}
