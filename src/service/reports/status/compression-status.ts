/** Describes what an operator should know about the nodes' compression. Pure. */
import type { NodeReport } from '../cluster-report.js';

export function describeUndecodable(nodes: readonly NodeReport[]): readonly string[] {
  const names = nodes.filter(({ compression }) => (compression?.undecodable ?? 0) > 0).map(({ nodeId }) => nodeId);
  return names.length === 0 ? [] : [`Some stored values could not be decompressed on ${names.join(', ')}.`];
}
