/** Collects what one run of a program reports about its lookups (program/lookup-report.ts). */
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import type { SeenKey } from '../../protocol/requests.js';
import type { LookupReport } from '../program/lookup-report.js';
import { CommandLookups } from '../spec/command-lookups.js';

/** Further keys are left out, so that the result still fits a forwarding link. */
const MAX_REPORTED_BYTES = 32 * 1024;
/** The most that a key takes in the report besides its name. */
const ENTRY_BYTES = 18;

export class ProgramLookups extends CommandLookups implements LookupReport {
  undeclared: readonly SeenKey[] = NO_ITEMS;
  /** Whether all nodes can decode the states of keys. */
  mayReportStates = false;
  private reportedBytes = 0;

  get reportsStates(): boolean {
    return this.mayReportStates && this.reportedBytes <= MAX_REPORTED_BYTES;
  }

  /** Borrows the key until the result is encoded. */
  onUndeclaredKey(seen: SeenKey): void {
    this.reportedBytes += seen.key.length + ENTRY_BYTES;
    if (this.reportedBytes <= MAX_REPORTED_BYTES) this.undeclared = appended(this.undeclared, seen);
  }
}
