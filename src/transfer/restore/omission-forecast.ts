/** Finds out what an import would leave out or change, before `--replace` deletes the cluster's keys. */
import { type Omission, OmissionReport } from '../../base/omission-report.js';
import { finished } from '../../base/paced.js';
import { DATABASES } from '../../protocol/databases.js';
import { COMMANDS } from '../../redis/commands/command-table.js';
import { IDEMPOTENCY_DROPPED } from '../../redis/rdb/dump-streams.js';
import type { ReplayCommand } from '../../redis/rdb/read-commands.js';
import type { RdbEntry } from '../../redis/rdb/read-rdb.js';
import { addsIdempotencyRecord, isFraming, isNoOp, toClientCommand, wordAt } from '../migrate/log-forms.js';
import { WriterRules } from '../migrate/server-rules.js';
import { recordOf } from './load-rdb.js';
import type { TransferHost } from '../host.js';

/** It cannot foresee the commands and functions that fail only when they run. */
export class OmissionForecast {
  readonly leftOut = new OmissionReport();
  readonly rules = new WriterRules(this.leftOut);
  private database = 0;

  /** Throws if the entry would be loaded, and is corrupt. */
  onEntry(entry: RdbEntry): void {
    const { leftOut } = this;
    if (entry.type === 'metadata') leftOut.add(entry.omission, entry.name, entry.description);
    if (entry.type !== 'key') return;
    const isDecoded = finished(recordOf(entry, { leftOut }))?.large === undefined;
    if (isDecoded || typeof entry.value === 'string') return;
    entry.value.validate();
    for (const change of entry.value.changes) leftOut.add('metadata', entry.name, change);
  }

  onCommand(command: ReplayCommand): void {
    const { args } = command;
    const [name, key] = [wordAt(toClientCommand(args), 0), args[1] ?? Buffer.alloc(0)];
    if (name === 'select') this.database = Number(wordAt(args, 1));
    if (addsIdempotencyRecord(args) && this.database < DATABASES)
      this.leftOut.add('metadata', key, IDEMPOTENCY_DROPPED);
    if (isFraming(args) || isNoOp(args)) return;
    if (this.database >= DATABASES) this.leftOut.add('database', key, `a write to database ${this.database}`);
    else if (COMMANDS.has(name)) this.rules.translate(command);
    else this.leftOut.add('command', key, `dcache has no command ${name.toUpperCase()}`);
  }
}

/** Ends an import before it deletes the cluster's keys, if it would leave out something that is not allowed. */
export function refuseOmissions(foreseen: OmissionReport, allowed: readonly Omission[], host: TransferHost): void {
  try {
    foreseen.check(allowed, false, { loaded: 0 });
  } catch (error) {
    const lines = ['Nothing was deleted or loaded, because the result would be incomplete:', ...foreseen.lines()];
    host.note(lines.join('\n'));
    throw error;
  }
}
