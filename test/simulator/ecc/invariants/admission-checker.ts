/** Checks that the fast path of a partition admits nothing that its slow path would delay or refuse. */
import type { PartitionService } from '../../../../src/actors/ecc/partition/partition-service.js';
import { ALWAYS, type GetRequest, type KeyWrite, NO_EXPIRY } from '../../../../src/protocol/requests.js';
import { areComplete } from '../../../../src/core/store/watch/invalidations.js';

/** Describes a disagreement on a read or a set of the key, or on `actual`. It executes none of them. */
export function admissionMismatch(service: PartitionService, key: Uint8Array, actual?: KeyWrite): string | undefined {
  const get: GetRequest = { type: 'get', key };
  const set: KeyWrite = { type: 'set', key, value: key, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
  const fastPath = service['fastPath'];
  for (const request of actual === undefined ? [get, set] : [get, set, actual]) {
    const isAdmitted = request.type === 'get' ? fastPath.mayRead(key) : fastPath.mayWrite(request);
    const reason = isAdmitted ? slowPathObjection(service, request) : undefined;
    if (reason !== undefined) return `a ${request.type} is admitted although ${reason}`;
  }
  return undefined;
}

function slowPathObjection(service: PartitionService, request: GetRequest | KeyWrite): string | undefined {
  const slowPath = service['slowPath'];
  const deps = service['deps'];
  if (service.hasEnded) return 'the node is no longer primary';
  const barrier = slowPath.barrierTo(request);
  if (barrier !== undefined) return barrier === 'wait' ? 'the partition delays it' : barrier.message;
  if (slowPath.locks['blockersOf'](request, Infinity).length > 0) return 'its key is locked';
  if (request.type !== 'get') return deps.replicaRefusal?.()?.message;
  if (slowPath.newestOf(request) > deps.primary.commitIndex) return 'its key has an uncommitted change';
  if (!areComplete(deps.holds?.invalidationsOf([request]) ?? [])) return 'a near cache may serve an older value';
  return deps.confirmation === undefined ? undefined : 'reads need confirmation';
}
