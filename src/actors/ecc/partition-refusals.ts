/** Decides whether an internal error keeps a partition from taking a request (I165 c, I167). */
import { DcacheError } from '../../base/errors.js';
import { stoppageOf } from '../../core/cluster/containment/suspect-copies.js';
import { type ClusterMap, groupOf, type PartitionName } from '../../core/cluster/map/cluster-map.js';
import { isRecordRequest } from '../../protocol/completions.js';
import { type KvRequest, mayChange } from '../../protocol/requests.js';
import { type Containment, quarantineError } from '../../service/containment/containment.js';
import { messageTypeOf } from './transactions/messages.js';

export function partitionLabel({ group, position }: PartitionName): string {
  return `${group}.${position}`;
}

export function partitionRefusal(
  { suspects, quarantines }: Containment,
  map: ClusterMap,
  name: PartitionName,
  request: KvRequest,
): DcacheError | undefined {
  const label = partitionLabel(name);
  const type = messageTypeOf(request);
  const isWrite = type === undefined ? mayChange(request) : type !== 'read' && type !== 'confirm';
  const group = groupOf(map, name.group);
  const stoppage = group && stoppageOf(suspects, group, name.position);
  if (stoppage !== undefined && (isWrite || !stoppage.servesReads)) {
    const message = `partition ${label} has stopped after an internal error, and nothing was changed`;
    return new DcacheError('QUARANTINED', `${message}; \`dcache cluster status\` names the ways out`);
  }
  // The writes that shared an entry with the trigger have yet to be resolved.
  if (!isWrite || isRecordRequest(request)) return undefined;
  const job = request.type === 'flush' ? 'flush' : 'writes';
  return quarantines.ofJob(job, label) && quarantineError(`a ${job === 'flush' ? job : 'write'} of partition ${label}`);
}
