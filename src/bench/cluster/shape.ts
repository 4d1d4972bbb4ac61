/** The mode and size of a cluster that a benchmark starts. */
import { DcacheError } from '../../base/errors.js';
import { isMode, MODES, type Mode } from '../../base/ids.js';
import { checkCode, defaultCode, type Code } from '../../core/cluster/code-layout.js';
import { plannedTolerance } from '../../core/cluster/placement/layout.js';
import { DEFAULT_NODES, MAX_DEFAULT_NODES } from '../../core/cluster/default-layout.js';

export interface ClusterShape {
  readonly mode: Mode;
  readonly nodes: number;
  /** The erasure code, or undefined in raft mode. */
  readonly code: Code | undefined;
}

export interface GivenShape {
  readonly mode: string;
  readonly nodes?: number | undefined;
  readonly k?: number | undefined;
  readonly m?: number | undefined;
}

/** Fills in omitted values with the same defaults as `cluster start`. Throws INVALID_ARGUMENT or CONFIG_INVALID. */
export function resolveShape({ mode, nodes: givenNodes, k, m }: GivenShape): ClusterShape {
  if (!isMode(mode))
    throw new DcacheError('INVALID_ARGUMENT', `--spawn is "${mode}"; it must be ${MODES.join(' or ')}`);
  const nodes = givenNodes ?? (k !== undefined && m !== undefined ? k + m : DEFAULT_NODES[mode]);
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > MAX_DEFAULT_NODES)
    throw new DcacheError('INVALID_ARGUMENT', `--nodes is ${nodes}; it must be from 1 to ${MAX_DEFAULT_NODES}`);
  if (mode === 'raft') {
    if (k !== undefined || m !== undefined)
      throw new DcacheError('INVALID_ARGUMENT', '--k and --m are for ecc mode; raft mode takes --nodes');
    return { mode, nodes, code: undefined };
  }
  const byNodes = defaultCode(nodes);
  const code = { k: k ?? (m === undefined ? byNodes.k : nodes - m), m: m ?? (k === undefined ? byNodes.m : nodes - k) };
  const refusal = checkCode(code.k, code.m, nodes);
  if (refusal !== undefined) throw refusal;
  return { mode, nodes, code };
}

/** Returns the number of nodes that may fail simultaneously without loss of data or availability. */
export function toleratedFailures({ nodes, code }: ClusterShape): number {
  return plannedTolerance(nodes, code).nodes;
}

/** Formats a shape, for example "ecc RS(3,2), 5 nodes". */
export function describeShape({ mode, nodes, code }: ClusterShape): string {
  return code === undefined ? `${mode}, ${nodes} nodes` : `${mode} RS(${code.k},${code.m}), ${nodes} nodes`;
}
