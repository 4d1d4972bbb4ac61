/** Decides whether a group has enough in-sync members to accept writes (docs/internals/recovery.md, I61 b and I64). */
import { DcacheError } from '../../base/errors.js';
import type { Group } from '../../core/cluster/map/cluster-map.js';
import { isWrite, type KeyWrite, type KvRequest } from '../../protocol/requests.js';
import { isMessage, isScripted } from '../../protocol/programs.js';
import { decodeMessage } from './transactions/messages.js';

/** @param minReplicas The setting `min-replicas-to-write`. */
export function lacksReplicas({ inSync, isSalvaging }: Group, k: number, minReplicas: number): boolean {
  return isSalvaging === true || (minReplicas > 0 && inSync.length < k + minReplicas);
}

/** Returns the error for writes to a group for which `lacksReplicas` holds. */
export function replicaRefusal({ id, inSync, isSalvaging }: Group, k: number, minReplicas: number): DcacheError {
  const has = `group ${id} has ${inSync.length} of the ${k + minReplicas} in-sync nodes that writes need`;
  if (isSalvaging === true) {
    const remedy = 'if this persists, see `dcache cluster recover --explain`';
    return new DcacheError('NOT_ENOUGH_NODES', `${has}, and is being rebuilt; ${remedy}`);
  }
  const remedy = 'bring the missing nodes back, or lower the setting with `dcache cluster config`';
  return new DcacheError('NO_REPLICAS', `${has} under min-replicas-to-write ${minReplicas}; ${remedy}`);
}

/** Returns whether admitting `write` for the request changes anything. A program that only reads is admitted too. */
export function needsReplicas(request: KvRequest, write: KeyWrite): boolean {
  return write.type !== 'transaction' || isMessage(request) || write.requests.some(isWrite);
}

/** Returns whether the reply to a request that has logged an entry acknowledges a write. */
export function acknowledgesWrite(request: KvRequest): boolean {
  if (!isScripted(request)) return true;
  // Participants keep their locks until a query is answered.
  return isMessage(request) ? decodeMessage(request.script.program).type !== 'query' : !request.script.readsOnly;
}
