/**
 * Computes the term of a parity shard for a range read (docs/internals/recovery.md, I58). Terms and their margins are
 * linear, so those of the block and of the stored copy are added (I210).
 */
import { hasPosition } from '../../core/erasure/erasure-code.js';
import { LINE_WORDS } from '../../core/store/segments/line-sums.js';
import type { CachedShard } from '../../core/replication/paging/cached-shard.js';
import type { ShardReader, StoredRange } from '../../core/replication/paging/shard-cache.js';
import { addTerm, type Term } from '../../core/recovery/range-code.js';

/**
 * XORs the term of the shard as it is now into `target` at `at`. `done` gets its margins, or undefined if the disk does
 * not deliver. It is called before this returns unless a part of the shard is only on disk.
 */
export function readTerm(
  reader: ShardReader,
  shard: CachedShard,
  packetWords: number,
  term: Term,
  { target, at }: { readonly target: Int32Array; readonly at: number },
  done: (margins: number | undefined) => void,
): void {
  const { block, stored } = shard.parts;
  const margins = block === undefined ? 0 : addTerm(block.words, packetWords, term, target, at);
  if (stored === undefined) return done(margins);
  // The lines that the range touches in each packet form a narrow shard of their own.
  const column = term.column % LINE_WORDS;
  const lineWords = Math.ceil((column + term.words) / LINE_WORDS) * LINE_WORDS;
  const packets: number[] = [];
  for (let packet = 0; term.mask >>> packet !== 0; packet++) if (hasPosition(term.mask, packet)) packets.push(packet);
  const lines = new Int32Array(packets.length * lineWords);
  const ranges = packets.flatMap((packet, i): StoredRange | [] => {
    const fromWord = packet * packetWords + term.column - column;
    // As in memory, whatever a request names beyond the shard counts as zeros.
    const words = Math.min(lineWords, shard.sizeBytes / 4 - fromWord);
    return words <= 0 ? [] : { fromWord, target: lines.subarray(i * lineWords, i * lineWords + words) };
  });
  const narrow = { mask: 2 ** packets.length - 1, column, words: term.words };
  reader.readRanges(stored, ranges, (isRead) =>
    done(isRead ? margins ^ addTerm(lines, lineWords, narrow, target, at) : undefined),
  );
}
