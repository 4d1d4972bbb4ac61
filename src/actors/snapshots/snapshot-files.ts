/**
 * The interface to snapshot files, for both sides of a node. The data side writes the snapshots that it takes and reads
 * those that it restores. The control side writes those that it receives and reads those that it sends.
 *
 * Invariant: a file that `finish` has described is durable and immutable. Reading it yields exactly its bytes or an
 * error.
 */

/** The metadata needed to locate a snapshot file and verify that it is intact. */
export interface SnapshotFile {
  readonly name: string;
  readonly bytes: number;
  /** The CRC-32C of the entire file. */
  readonly checksum: number;
}

export interface SnapshotWriter {
  /** Resolves when the writer is ready for another piece. This piece has been copied or written by then. */
  write(piece: Uint8Array): Promise<void>;
  /** Resolves when the file is durable under its name. */
  finish(): Promise<SnapshotFile>;
  /** Discards the file. */
  abort(): Promise<void>;
}

export interface SnapshotFiles {
  /**
   * Creates a file for the state after entry `index` of `term`. Several files may be written concurrently, even for one
   * index: both sides of a node may write one, and equal states need not be serialized in the same order. Rejects with
   * DISK_FULL or DATA_CORRUPT, as the writer's methods do.
   */
  create(index: number, term: number): Promise<SnapshotWriter>;
  /** Reads the file in pieces, which the caller then owns. Fails with DATA_CORRUPT if the bytes do not match `file`. */
  read(file: SnapshotFile): AsyncIterable<Uint8Array>;
  /**
   * Removes the finished files with indexes up to `index`, except those in `kept`. Later files stay, because they may
   * be about to be recorded in the log.
   */
  removeUpTo(index: number, kept: readonly string[]): Promise<void>;
}

/**
 * Returns a file name that is equal only for equal content, so that a file recorded in the log is never replaced by a
 * different one.
 */
export function snapshotName(index: number, term: number, checksum: number): string {
  return `snapshot-${index}-${term}-${checksum.toString(16).padStart(8, '0')}`;
}

const NAME = /^snapshot-([0-9]{1,16})-[0-9]{1,16}-[0-9a-f]{8}$/;

/** Returns the index in a name made by `snapshotName`, or undefined for any other name. */
export function indexOfSnapshot(name: string): number | undefined {
  const match = NAME.exec(name);
  return match === null ? undefined : Number(match[1]);
}

/** A snapshot whose file is durable. */
export interface WrittenSnapshot {
  readonly index: number;
  readonly term: number;
  readonly file: SnapshotFile;
}
