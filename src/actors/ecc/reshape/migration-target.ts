/** Applies the batches of a migration at the primary of an importing partition (docs/internals/reshaping.md). */
import { COMPLETIONS_NOTE } from '../../../core/replication/notes.js';
import { NO_EFFECTS } from '../../../core/store/log/effects.js';
import { writeTotals } from '../../../core/store/migration/key-totals.js';
import { RecordImport } from '../../../core/store/migration/record-import.js';
import { costOfImport } from '../../../core/store/write-cost.js';
import type { PendingRequest } from '../../data/pending-request.js';
import { beginResponse, type MessageOf } from '../transactions/messages.js';
import { asWrite, NO_NOTE, type ParticipantDeps, refuse, respondAfter } from '../transactions/participation.js';

export class MigrationTarget {
  private readonly deps: Pick<ParticipantDeps, 'partition' | 'service' | 'steps'>;
  private records: RecordImport | undefined;
  /** The number of the last batch of each source, and the index of its last entry. */
  private readonly applied = new Map<string, { readonly serial: number; readonly index: number }>();

  constructor(deps: MigrationTarget['deps']) {
    this.deps = deps;
  }

  /**
   * Answers with the totals of the source's keys once the batch is committed. The verdict is `pending` until it is also
   * durable. A batch that has been applied is only answered again, which is how a source asks about that.
   */
  onImport(
    pending: PendingRequest,
    key: Uint8Array,
    { id: source, token: { serial }, batch }: MessageOf<'import'>,
  ): void {
    const { partition, service, steps } = this.deps;
    const { primary } = partition;
    const { store } = primary;
    const records = (this.records ??= new RecordImport(store));
    let applied = this.applied.get(source) ?? { serial: 0, index: 0 };
    // After a restart, nothing tells which batches have been applied.
    if (partition.isImporting !== true || primary.restarts > 0 || serial > applied.serial + 1) return refuse(pending);
    if (serial > applied.serial) {
      if (!steps.tryAdmit(pending, asWrite(key, NO_EFFECTS), 0, 0, costOfImport(store, batch.length))) return;
      // `Serving.change` would notify watchers, although no key changes for a client.
      const { index } = primary.change(() => {
        records.apply(source, batch, (name, bytes) =>
          name === COMPLETIONS_NOTE
            ? primary.logCompletions(bytes)
            : primary.setNote(name, { bytes, reservedBytes: 0 }),
        );
        // An entry must follow even an empty batch, so that every member's journal has the group (I73).
        primary.setNote(NO_NOTE, undefined);
      });
      partition.onChanged();
      this.applied.set(source, (applied = { serial, index }));
    }
    if (records.hasFailed) return refuse(pending);
    const response = beginResponse(primary.durableIndex >= applied.index ? 'yes' : 'pending');
    respondAfter(service, pending, writeTotals(response, records.totalsOf(source)), applied.index, true);
  }
}
