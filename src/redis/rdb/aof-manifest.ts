/**
 * Parses the manifest of a multi-part AOF, which Redis writes since 7.0. Each line has pairs of words in any order:
 *
 *   file appendonly.aof.1.base.rdb seq 1 type b              b: base, i: incremental, h: history, which is obsolete
 */
import { DcacheError } from '../../base/errors.js';
import { splitInlineArgs } from '../resp/request-parser.js';

/**
 * Returns the names of the files to load, in order.
 * @throws DcacheError DATA_CORRUPT
 */
export function parseManifest(text: string): readonly string[] {
  const base: string[] = [];
  const incremental: string[] = [];
  let lastSequence = 0;
  for (const [index, line] of text.split('\n').entries()) {
    if (line.trim() === '' || line.startsWith('#')) continue;
    const invalid = (problem: string): DcacheError =>
      new DcacheError('DATA_CORRUPT', `line ${index + 1} of the AOF manifest ${problem}`);
    const words = splitInlineArgs(Buffer.from(line))?.map(String) ?? [];
    const valueOf = (name: string): string => words.find((_, i) => i % 2 === 1 && words[i - 1] === name) ?? '';
    const [file, sequence, type] = [valueOf('file'), valueOf('seq'), valueOf('type')];
    if (file === '' || !/^\d+$/.test(sequence) || !/^[bih]$/.test(type))
      throw invalid('is not of the form "file NAME seq NUMBER type b|i|h"');
    if (/[/\\]/.test(file) || file.includes('\0')) throw invalid('names a file outside its directory');
    if (type === 'b' && base.push(file) > 1) throw invalid('names a second base file');
    if (type !== 'i') continue;
    if (Number(sequence) <= lastSequence) throw invalid('is out of sequence');
    lastSequence = Number(sequence);
    incremental.push(file);
  }
  if (base.length + incremental.length === 0) throw new DcacheError('DATA_CORRUPT', 'the AOF manifest names no file');
  return [...base, ...incremental];
}
