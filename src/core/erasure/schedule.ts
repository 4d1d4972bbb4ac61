/**
 * Compiles sums into a list of steps of two kinds: "copy packet A over packet B" and "XOR packet A into packet B".
 *
 * A sum starts as a copy of its first operand, or reuses the storage of a shared sum that is no longer needed, and then
 * XORs in the rest. Shared sums that do not end up in an output live in scratch packets. Steps on adjacent packets of
 * the same two shards are merged. This keeps small shards fast, where the overhead of a step exceeds the cost of its
 * bytes.
 */
import { assert } from '../../base/assert.js';
import { countUses, inlineSingleUses, shareCommonPairs, type XorProgram } from './xor-program.js';

/** `assign`: outputs are overwritten. `accumulate`: the sums are added to what the outputs hold (fold). */
export type OutputMode = 'assign' | 'accumulate';

/**
 * A step that copies or XORs `count` adjacent packets of one block into another. The last block is the scratch block.
 */
export interface Step {
  readonly copies: boolean;
  readonly sourceBlock: number;
  readonly sourcePacket: number;
  readonly targetBlock: number;
  readonly targetPacket: number;
  readonly count: number;
}

export interface Schedule {
  readonly steps: readonly Step[];
  /**
   * The number of shards that it reads and writes: the inputs in order, then the outputs. The block after them is
   * scratch.
   */
  readonly shardBlocks: number;
  readonly scratchPackets: number;
  /** The number of packets copied or XORed. The work in bytes is this times the packet size. */
  readonly packetOperations: number;
}

interface Move {
  readonly copies: boolean;
  /** Packets are numbered consecutively: inputs, then outputs, then scratch. */
  readonly source: number;
  readonly target: number;
}

/**
 * Returns the schedules of a program that are best for some packet size and kernel. There is at least one.
 * @param width The number of packets per shard.
 */
export function compileSchedules(program: XorProgram, width: number, mode: OutputMode): Schedule[] {
  const { ofThree, ofTwo } = shareCommonPairs(program);
  let best: Schedule[] = [];
  for (const variant of [inlineSingleUses(program), ofThree, ofTwo]) {
    const candidate = compileSchedule(variant, width, mode);
    if (best.some((schedule) => dominates(schedule, candidate))) continue;
    best = best.filter((schedule) => !dominates(candidate, schedule));
    best.push(candidate);
  }
  return best;
}

/** Returns whether `a` is at least as good as `b` for every kernel and packet size. */
function dominates(a: Schedule, b: Schedule): boolean {
  return a.packetOperations <= b.packetOperations && a.steps.length <= b.steps.length;
}

/** Compiles one schedule that computes the sums exactly as the program specifies. */
export function compileSchedule(program: XorProgram, width: number, mode: OutputMode): Schedule {
  const order = orderSums(program);
  const { moves, scratchPackets } = emitMoves(program, order, planBufferReuse(program, order, mode), mode);
  const shardBlocks = (program.inputs + program.outputs) / width;
  assert(Number.isInteger(shardBlocks), 'inputs and outputs are whole shards');
  return {
    steps: mergeAdjacent(moves, width, shardBlocks),
    shardBlocks,
    scratchPackets,
    packetOperations: moves.length,
  };
}

/** Returns the signals of all sums in topological order, each after those that it uses. */
function orderSums({ inputs, outputs, sums }: XorProgram): number[] {
  const order: number[] = [];
  const visited = new Set<number>();
  const visit = (signal: number): void => {
    if (signal < inputs || visited.has(signal)) return;
    visited.add(signal);
    for (const operand of sums[signal - inputs] ?? []) visit(operand);
    order.push(signal);
  };
  for (let output = 0; output < outputs; output++) visit(inputs + output);
  return order;
}

/**
 * Chooses the successor of each shared sum, which is the last sum to use it. The successor continues in the same storage, which
 * saves its first copy. A sum inherits at most one location, and an accumulating output inherits none, since it has its
 * own.
 */
function planBufferReuse(program: XorProgram, order: readonly number[], mode: OutputMode): Map<number, number> {
  const { inputs, outputs, sums } = program;
  const lastUser = new Map<number, number>();
  for (const signal of order) for (const operand of sums[signal - inputs] ?? []) lastUser.set(operand, signal);
  const reusedBy = new Map<number, number>();
  for (const signal of order) {
    if (mode === 'accumulate' && signal < inputs + outputs) continue;
    const inherited = (sums[signal - inputs] ?? []).find(
      (operand) => operand >= inputs + outputs && lastUser.get(operand) === signal,
    );
    if (inherited !== undefined) reusedBy.set(inherited, signal);
  }
  return reusedBy;
}

function emitMoves(
  program: XorProgram,
  order: readonly number[],
  reusedBy: ReadonlyMap<number, number>,
  mode: OutputMode,
): { moves: Move[]; scratchPackets: number } {
  const { inputs, outputs, sums } = program;
  const usesLeft = countUses(program);
  const scratchOf = new Map<number, number>();
  const freeScratch: number[] = [];
  let scratchPackets = 0;

  const lastReuser = (signal: number): number => {
    const reuser = reusedBy.get(signal);
    return reuser === undefined ? signal : lastReuser(reuser);
  };
  const packetOf = (signal: number): number => {
    if (signal < inputs) return signal;
    const end = lastReuser(signal);
    if (end < inputs + outputs) return end;
    let slot = scratchOf.get(end);
    if (slot === undefined) {
      slot = freeScratch.pop() ?? inputs + outputs + scratchPackets++;
      scratchOf.set(end, slot);
    }
    return slot;
  };
  const release = (signal: number): void => {
    usesLeft[signal] = (usesLeft[signal] ?? 0) - 1;
    const slot = scratchOf.get(signal);
    if (usesLeft[signal] === 0 && slot !== undefined) freeScratch.push(slot);
  };

  const moves: Move[] = [];
  for (const signal of order) {
    const operands = sums[signal - inputs] ?? [];
    assert(operands.length > 0, 'a sum has operands');
    const accumulates = mode === 'accumulate' && signal < inputs + outputs;
    const target = packetOf(signal);
    let holdsValue = accumulates || operands.some((operand) => reusedBy.get(operand) === signal);
    for (const operand of operands) {
      if (reusedBy.get(operand) === signal) continue;
      moves.push({ copies: !holdsValue, source: packetOf(operand), target });
      holdsValue = true;
    }
    operands.forEach(release);
  }
  return { moves, scratchPackets };
}

/**
 * Merges moves of adjacent packets between the same two blocks into steps. A move may be hoisted next to its neighbor
 * if it commutes with all moves that it passes.
 */
function mergeAdjacent(moves: readonly Move[], width: number, shardBlocks: number): Step[] {
  const blockOf = (packet: number): number => Math.min(Math.floor(packet / width), shardBlocks);
  const isJoined = new Array<boolean>(moves.length).fill(false);
  const movesInto: number[][] = [];
  moves.forEach(({ target }, index) => (movesInto[target] ??= []).push(index));
  /** Returns the index of the move that can extend the run now, or -1. */
  const findNext = ({ copies }: Move, from: number, source: number, target: number): number => {
    const isWanted = (move?: Move): boolean => move?.source === source && move.copies === copies;
    const index = movesInto[target]?.find((i) => i >= from && !isJoined[i] && isWanted(moves[i])) ?? -1;
    const canPass = (passed: Move, i: number): boolean =>
      isJoined[from + i] || commute(passed, { copies, source, target });
    return index >= 0 && moves.slice(from, index).every(canPass) ? index : -1;
  };
  const steps: Step[] = [];
  moves.forEach((move, index) => {
    if (isJoined[index]) return;
    const sourceBlock = blockOf(move.source);
    const targetBlock = blockOf(move.target);
    let count = 1;
    while (sourceBlock !== targetBlock) {
      const source = move.source + count;
      const target = move.target + count;
      if (blockOf(source) !== sourceBlock || blockOf(target) !== targetBlock) break;
      const next = findNext(move, index + 1, source, target);
      if (next < 0) break;
      isJoined[next] = true;
      count++;
    }
    const sourcePacket = move.source - sourceBlock * width;
    const targetPacket = move.target - targetBlock * width;
    steps.push({ copies: move.copies, sourceBlock, sourcePacket, targetBlock, targetPacket, count });
  });
  return steps;
}

function commute(a: Move, b: Move): boolean {
  if (a.source === b.target || a.target === b.source) return false;
  return a.target !== b.target || !(a.copies || b.copies);
}
