/**
 * Checks that a node comes to rest: once all faults have healed and all clients have finished, it holds nothing that
 * belongs to a request, a transaction or a resync. A short run would otherwise never notice a forgotten release.
 */
import type { PartitionService } from '../../../../src/actors/ecc/partition/partition-service.js';
import type { Primary } from '../../../../src/core/replication/primary.js';
import type { EccProcess } from '../ecc-process.js';

type Amounts = Readonly<Record<string, number>>;

/** Describes something that the node has yet to release. */
export function remainderOf(proc: EccProcess, services: readonly PartitionService[]): string | undefined {
  const all: Amounts[] = [
    { 'pinned bytes of freed blocks': proc.memory?.pool.lingeringBytes ?? 0 },
    ...[...proc.foldQueues].map((queue) => ({ 'bytes of deferred folds': queue['deferredBytes'] })),
    ...[...proc.replicas.values()].map((replica) => ({
      'bytes of missing stripes': replica['roles']['missing'].bytes,
    })),
    ...services.map(amountsOfService),
  ];
  for (const { state, replica, position } of proc.states()) {
    const primary = replica.primary(position);
    all.push({
      'bytes of fragments without a head': state.store.headless.bytes,
      'segments that are being released': [...state.store.releasingNumbers()].length,
      'bytes of a backlog': state.log.backlog.heldBytes,
      'bytes of notes': state.notes.sizeBytes || state.notes.costBytes || state.notes.batchBytes,
      ...(primary && amountsOfPrimary(primary)),
    });
  }
  const [name, amount] = all.flatMap((amounts) => Object.entries(amounts)).find(([, each]) => each !== 0) ?? [];
  return name && `${proc.host} does not come to rest: it has ${amount} ${name}`;
}

function amountsOfPrimary(primary: Primary): Amounts {
  return {
    learners: primary.peers.learners['learners'].size,
    'unanswered requests to discard': primary.discards['round']?.awaited.length ?? 0,
    'bytes in its queue of releases': primary['releases']['waitingBytes'],
    'collections to free': primary['newest']?.segments.values.lazyFree['jobs'].size ?? 0,
  };
}

function amountsOfService(service: PartitionService): Amounts {
  const slowPath = service['slowPath'];
  const { locks } = slowPath;
  return {
    'waiting requests': service['waiting'].length + service['decided'].length + service.nearReads['deferred'].length,
    'reasons to delay writes': Number(service.isDraining) + Number(slowPath.hasParkedWrites),
    locks: locks.table.locksets.size + locks.table['holders'].size,
    'large writes': slowPath['uploads']['runs'].size + slowPath['uploads']['changes'].size,
    'keys that are protected from eviction': slowPath['neededKeys'].size,
    'holds on decoded records': service.records['holds'].size,
    'batches of unsent events': service.keyEvents['decided'].length,
  };
}
