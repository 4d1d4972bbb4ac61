/**
 * This module lists the formats that a store may write and the rules by which it decides, beyond those of the first
 * release.
 *
 * Raft replicas must decide alike, so they take the *rules* from the log. A leader logs all that the cluster version
 * allows, and the entries of earlier releases are replayed by the rules of their time. In ecc mode only a primary decides,
 * and it always has the newest formats (`adoptPrimaryFormats`).
 */
import type { Features } from '../../base/features.js';

export class Formats {
  /** Collections may have any size, are deleted by removing their heads, and are evicted last. */
  supportsCollections = false;
  /** Collections have small buckets and a page table (collections/bucket-tables.ts). */
  hasSmallRecords = false;
  /** Large fields have overflow records (collections/overflow.ts), and extend the limit of a transaction. */
  hasLargeElements = false;
  /** An append to a large string is a patch (segments/patches.ts). */
  patchesAppends = false;
  /**
   * The keys of the current write and of staged batches are not evicted, and those of committed batches may be rewritten
   * (I80). A write that lacks space can always clean (`withOverdraft`).
   */
  protectsKeys = false;
  /** Additions read hexadecimal values. */
  addsToHex = false;
  /** `lru` and `volatile-lru` evict by reclaim/orders/s3-fifo.ts, as they always do in ecc mode. */
  followsUse = false;
  /** The samples of `ttl` count keys with a TTL instead of records, as they always do in ecc mode. */
  samplesKeys = false;
  /**
   * Transactions and uploads are admitted by stored sizes instead of lengths, and overwrites may use a part of the
   * consumers' reserve (operations/replacements.ts).
   */
  comparesStored = false;
  /** The head of a new large string ends with a summary (segments/fragments.ts). */
  summarizesHeads = false;
  /** Bytes at the end of a string go into its tail (segments/tails.ts). */
  appendsTails = false;
  /**
   * The memory rules state the protection of used keys (reclaim/protection.ts), and the fragments of large values get it
   * in place, as they always do in ecc mode.
   */
  adaptsProtection = false;
  /** Strings have up to `LIMITS.maxValueBytes`. In ecc mode that depends on the cluster's version (`SharedMemory`). */
  hasHugeValues = false;

  // The remaining fields apply only in ecc mode.

  /** A release may omit the records that its entry has moved (I146). */
  logsSparseReleases = false;
  /** A TTL change may be an override (I150). */
  logsOverrides = false;
  /** Records may be plugged into holes (I156). */
  logsPlugs = false;

  /** Returns to the rules of the first release. */
  clearRules(): void {
    for (const rule of FORMAT_RULES) this[rule] = false;
  }

  /** Enables what a primary in ecc mode writes. */
  adoptPrimaryFormats(): void {
    this.logsSparseReleases = this.logsOverrides = this.logsPlugs = true;
    this.supportsCollections = this.hasSmallRecords = this.hasLargeElements = true;
    this.patchesAppends = this.summarizesHeads = this.appendsTails = true;
  }
}

/** Each rule requires those before it, so logs and snapshots store their number. New rules go at the end. */
export const FORMAT_RULES = [
  'supportsCollections',
  'hasSmallRecords',
  'hasLargeElements',
  'patchesAppends',
  'protectsKeys',
  'addsToHex',
  'followsUse',
  'samplesKeys',
  'comparesStored',
  'summarizesHeads',
  'appendsTails',
  'adaptsProtection',
  'hasHugeValues',
] as const satisfies readonly (keyof Formats)[];

type FormatRule = (typeof FORMAT_RULES)[number];
/** The rules as the Raft log carries them. A rule stays in force once set. */
export type FormatRules = { readonly [Rule in FormatRule]?: true };

export function formatLevelOf(rules: Readonly<Partial<Record<FormatRule, boolean>>>): number {
  return FORMAT_RULES.findLastIndex((rule) => rules[rule] === true) + 1;
}

export function formatRulesOf(level: number): FormatRules {
  const rules: Partial<Record<FormatRule, true>> = {};
  for (const rule of FORMAT_RULES.slice(0, level)) rules[rule] = true;
  return rules;
}

export const NEWEST_FORMATS = formatRulesOf(FORMAT_RULES.length);
const FORMATS_OF_VERSION_16 = formatRulesOf(FORMAT_RULES.indexOf('adaptsProtection'));

/** Returns the rules that a Raft leader logs. */
export function formatRulesFor({ adaptiveEviction }: Features): FormatRules {
  return adaptiveEviction ? NEWEST_FORMATS : FORMATS_OF_VERSION_16;
}
