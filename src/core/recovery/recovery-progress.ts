/**
 * Computes the progress of resyncing nodes from the reports of the nodes that send to them, as one line or progress bar
 * per node. It is pure.
 */

/** The part of a node's report that this module reads. */
export interface SenderReport {
  readonly nodeId: string;
  readonly ecc: { readonly incarnation: number; readonly transfers: readonly Transfer[] } | undefined;
}

export interface NodeRecovery {
  readonly nodeId: string;
  /** The bytes of sealed segments that the node has, and that it needs in total; done <= total. */
  readonly doneBytes: number;
  readonly totalBytes: number;
  /** The part of `doneBytes` that the node already had and was not sent. */
  readonly keptBytes: number;
  readonly bytesPerSecond: number;
  /** The estimated time left, or undefined if nothing has arrived recently. */
  readonly leftMs: number | undefined;
}

/** The transfer of one partition's sealed segments to one learner, in bytes. Invariant: kept <= done <= total. */
export interface Transfer {
  readonly group: number;
  readonly position: number;
  readonly nodeId: string;
  readonly incarnation: number;
  readonly totalBytes: number;
  readonly doneBytes: number;
  readonly keptBytes: number;
  readonly bytesPerSecond: number;
}

/** @param reports See transfersInProgress. */
export function recoveryProgress(reports: readonly SenderReport[]): readonly NodeRecovery[] {
  const streams = transfersInProgress(reports);
  const nodeIds = [...new Set(streams.map(({ nodeId }) => nodeId))].sort();
  return nodeIds.map((nodeId) =>
    sumOf(
      nodeId,
      streams.filter((stream) => stream.nodeId === nodeId),
    ),
  );
}

/**
 * Returns each segment stream once.
 * @param reports The reports of all nodes that replied. Transfers to an obsolete incarnation are ignored. If two nodes
 *   report the same stream, one of which is no longer primary, the more advanced report is used.
 */
export function transfersInProgress(reports: readonly SenderReport[]): readonly Transfer[] {
  const incarnations = new Map(reports.map(({ nodeId, ecc }) => [nodeId, ecc?.incarnation]));
  const streams = new Map<string, Transfer>();
  for (const transfer of reports.flatMap(({ ecc }) => ecc?.transfers ?? [])) {
    const { group, position, nodeId, incarnation } = transfer;
    const current = incarnations.get(nodeId);
    if (current !== undefined && current !== incarnation) continue;
    const name = `${group} ${position} ${nodeId}`;
    const known = streams.get(name);
    if (known === undefined || known.doneBytes < transfer.doneBytes) streams.set(name, transfer);
  }
  return [...streams.values()];
}

/** Estimates the time left, or returns undefined while nothing is arriving. */
export function remainingMsOf(remainingBytes: number, bytesPerSecond: number): number | undefined {
  if (remainingBytes === 0) return 0;
  return bytesPerSecond === 0 ? undefined : Math.round((remainingBytes * 1000) / bytesPerSecond);
}

function sumOf(nodeId: string, streams: readonly Transfer[]): NodeRecovery {
  const sum = (of: (stream: Transfer) => number): number => streams.reduce((total, stream) => total + of(stream), 0);
  const doneBytes = sum((stream) => stream.doneBytes);
  const totalBytes = sum((stream) => stream.totalBytes);
  const keptBytes = sum((stream) => stream.keptBytes);
  const bytesPerSecond = sum((stream) => stream.bytesPerSecond);
  const leftMs = remainingMsOf(totalBytes - doneBytes, bytesPerSecond);
  return { nodeId, doneBytes, totalBytes, keptBytes, bytesPerSecond, leftMs };
}
