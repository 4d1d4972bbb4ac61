/** Collects what one run of a program reports about its lookups (program/lookup-report.ts). */
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import type { LookupReport } from '../program/lookup-report.js';
import { CommandLookups } from '../spec/command-lookups.js';

/** Further keys are left out, so that the result still fits a forwarding link. */
const MAX_KEY_BYTES = 8 * 1024;

export class ProgramLookups extends CommandLookups implements LookupReport {
  undeclaredKeys: readonly Uint8Array[] = NO_ITEMS;
  private keyBytes = 0;

  /** Borrows the key until the result is encoded. */
  onUndeclaredKey(key: Uint8Array): void {
    this.keyBytes += key.length + 2;
    if (this.keyBytes <= MAX_KEY_BYTES) this.undeclaredKeys = appended(this.undeclaredKeys, key);
  }
}
