/** Reads the revision of the registry linearizably, with ReadIndex, on any member (docs/internals/architecture.md, I181). */
import type { ReadState } from '../../core/raft/ready.js';
import type { RaftStateMachine } from '../raft-state-machine.js';
import { encodeRegistryContext, sequenceOfRegistryContext } from './raft/read-context.js';

/** A read ends after this many ticks, because its request or reply may have been lost. */
const TIMEOUT_TICKS = 40;

export interface RegistryReadsDeps {
  readonly raft: Pick<RaftStateMachine, 'readIndex'>;
  /** Returns the revision that this node has applied. */
  readonly revision: () => number;
  readonly incarnation: number;
}

interface Read {
  readonly resolve: (revision: number | undefined) => void;
  /** The index to apply first. It is Infinity until the leader has answered. */
  index: number;
  ticks: number;
}

export class RegistryReads {
  private readonly deps: RegistryReadsDeps;
  private readonly reads = new Map<number, Read>();
  private applied: number;
  private lastSequence = 0;

  /** @param applied The index of the initial state. */
  constructor(deps: RegistryReadsDeps, applied: number) {
    this.deps = deps;
    this.applied = applied;
  }

  /** Resolves with a revision that includes every change committed before the call, or undefined if no leader answers. */
  read(): Promise<number | undefined> {
    const { raft, incarnation } = this.deps;
    const sequence = ++this.lastSequence;
    return new Promise((resolve) => {
      this.reads.set(sequence, { resolve, index: Infinity, ticks: 0 });
      if (raft.readIndex(encodeRegistryContext(incarnation, sequence)) !== undefined) this.end(sequence, undefined);
    });
  }

  /** Handles a read-index reply, and returns whether it was for a read of the registry. */
  onReadState({ context, index }: ReadState): boolean {
    const sequence = sequenceOfRegistryContext(context, this.deps.incarnation);
    if (sequence === undefined) return false;
    const read = this.reads.get(sequence);
    if (read !== undefined) read.index = index;
    this.onApplied(this.applied);
    return true;
  }

  onApplied(index: number): void {
    this.applied = index;
    for (const [sequence, read] of this.reads) if (read.index <= index) this.end(sequence, this.deps.revision());
  }

  /** Ends the reads that a former leader would have had to answer. */
  onLeader(): void {
    for (const [sequence, { index }] of this.reads) if (index === Infinity) this.end(sequence, undefined);
  }

  onTick(): void {
    for (const [sequence, read] of this.reads) if (++read.ticks >= TIMEOUT_TICKS) this.end(sequence, undefined);
  }

  private end(sequence: number, revision: number | undefined): void {
    this.reads.get(sequence)?.resolve(revision);
    this.reads.delete(sequence);
  }
}
