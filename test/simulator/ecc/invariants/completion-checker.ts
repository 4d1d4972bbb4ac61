/**
 * Checks I83 and I152 on the writes that primaries answer: a resolution would have given the same reply. Few writes are
 * ever in doubt, so the clients' histories alone seldom show that a record is missing or wrong.
 */
import type { PendingRequest } from '../../../../src/actors/data/pending-request.js';
import type { PartitionService } from '../../../../src/actors/ecc/partition/partition-service.js';
import { ByteWriter } from '../../../../src/base/byte-writer.js';
import { bytesEqual } from '../../../../src/base/bytes.js';
import { spareVersionsFor } from '../../../../src/core/store/step-versions.js';
import { writeAnswer } from '../../../../src/protocol/codecs/answer-codec.js';
import { isApplied } from '../../../../src/protocol/completions.js';
import { isMessage } from '../../../../src/protocol/programs.js';
import type { KvReply } from '../../../../src/protocol/replies.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import type { EccCluster } from '../ecc-cluster.js';
import { inspect } from '../inspection.js';

interface Execution {
  readonly service: PartitionService;
  /** Whether that service has logged a change for it. A new service may execute a retry before it is watched. */
  hasLogged: boolean;
}

export class CompletionChecker {
  /** The number of replies that were compared with their records. Callers only read it. */
  comparisons = 0;
  private readonly cluster: EccCluster;
  private readonly watched = new WeakSet<PartitionService>();
  /** The latest of each request, which may pass several services of its node. */
  private readonly executions = new WeakMap<PendingRequest, Execution>();

  constructor(cluster: EccCluster) {
    this.cluster = cluster;
  }

  watch(host: string, service: PartitionService): void {
    if (this.watched.has(service)) return;
    this.watched.add(service);
    const [execute, answerFrom] = [service.execute.bind(service), service.answerFrom.bind(service)];
    service.execute = (pending) => {
      if (pending.writeId?.action === 'execute') this.watchRequest(host, service, pending);
      execute(pending);
    };
    service.answerFrom = (pending, reply, index, hasCommand) => {
      const execution = this.executions.get(pending);
      if (execution?.service === service)
        execution.hasLogged = hasCommand && !onlySkipsVersions(service, pending.request, index);
      answerFrom(pending, reply, index, hasCommand);
    };
  }

  private watchRequest(host: string, service: PartitionService, pending: PendingRequest): void {
    const isWatched = this.executions.has(pending);
    this.executions.set(pending, { service, hasLogged: false });
    if (isWatched) return;
    const done = pending.done.bind(pending);
    pending.done = (reply) => {
      // In any other stage it has had no effect here, or a resolution has answered it.
      if (pending.stage === 'applying' && isApplied(reply)) this.check(host, pending, reply);
      done(reply);
    };
  }

  private check(host: string, pending: PendingRequest, reply: KvReply): void {
    const { writeId, attempt, request } = pending;
    const execution = this.executions.get(pending);
    if (execution === undefined || execution.service.hasEnded || writeId === undefined) return;
    // A flush records its progress, and a message carries the records of other requests.
    if (request.type === 'flush' || isMessage(request) || reply.type === 'pinned' || reply.type === 'rejected') return;
    const table = execution.service.primary.completions;
    const record = table.find(writeId);
    const details = `${host}, ${request.type} with ID ${writeId.stream}:${writeId.sequence}`;
    // Another issuer may have given the write up, and acknowledged it with a later one.
    const mayBeFreed =
      attempt?.isOwn !== true && (table['streams'].get(writeId.stream)?.highest ?? -1) >= writeId.sequence;
    if (record === undefined && execution.hasLogged && !mayBeFreed)
      this.cluster.fail('I83: a write that has taken effect has a record', details);
    if (record === undefined || record.length === 0) return;
    const sent = new ByteWriter();
    writeAnswer(sent, reply);
    this.comparisons++;
    if (!bytesEqual(attempt?.keptReply ?? record, sent.written()))
      this.cluster.fail('I83, I152: the record or its issuer has the reply', details);
  }
}

/** Returns whether a transaction has logged the empty entries for its steps' versions, and has changed no key. */
function onlySkipsVersions({ primary }: PartitionService, request: KvRequest, index: number): boolean {
  if (request.type !== 'transaction' || spareVersionsFor(request.requests) === 0) return false;
  const lastChangeOf = (key: Uint8Array): number => primary.versions.lastChangeOf(primary.store.partition.keyTag(key));
  return inspect(() => request.requests.every(({ key }) => lastChangeOf(key) < index));
}
