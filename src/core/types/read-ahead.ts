/**
 * Announces the pages of a B-tree (counted-btree.ts) level by level, so that any number of elements from another
 * partition takes one round trip for each level.
 */
import type { Paced } from '../../base/paced.js';
import { PAGE_FIELD } from '../store/collections/bucket-tables.js';
import type { Fields } from '../store/keyspace.js';
import type { Page } from './page.js';

/** The ranks from `from` up to but excluding `to`. */
export type RankRange = readonly [from: number, to: number];

/** Each page may hold a large element, so only a few are read at a time. */
const PAGES_PER_READ = 32;
const BYTES_PER_PIECE = 512 * 1024;
/** A page that has not arrived costs as much as reading this many bytes. */
const PAGE_OVERHEAD_BYTES = 64;

/** A wanted child of a branch, and the wanted ranks below it. */
interface Child {
  readonly parent: Page;
  readonly index: number;
  readonly range: RankRange;
}

/** @param branchAt Returns a child that is a branch, or undefined if it has not arrived. */
export function* readPagesAhead(
  { readAhead }: Fields,
  root: Page,
  height: number,
  ranges: Iterable<RankRange>,
  branchAt: (parent: Page, index: number, level: number) => Page | undefined,
): Paced<void> {
  if (readAhead === undefined || height === 0) return;
  let children: Child[] = [];
  for (const range of ranges) addChildren(root, range, children);
  for (let level = height - 1, bytes = 0; children.length > 0; level--) {
    const below: Child[] = [];
    for (let at = 0; at < children.length; at += PAGES_PER_READ) {
      const some = children.slice(at, at + PAGES_PER_READ);
      const names = new Set(some.map(({ parent, index }) => PAGE_FIELD + parent.numberAt(index)));
      bytes += readAhead([...names]) + some.length * PAGE_OVERHEAD_BYTES;
      for (const { parent, index, range } of level > 0 ? some : []) {
        const branch = branchAt(parent, index, level);
        if (branch !== undefined) addChildren(branch, range, below);
      }
      for (; bytes >= BYTES_PER_PIECE; bytes = 0) yield;
    }
    children = below;
  }
}

function addChildren(parent: Page, [from, to]: RankRange, children: Child[]): void {
  if (from >= to) return;
  for (let index = 0, first = 0; index < parent.length && first < to; first += parent.countAt(index++))
    if (first + parent.countAt(index) > from) children.push({ parent, index, range: [from - first, to - first] });
}
