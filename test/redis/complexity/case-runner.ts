/** Turns a case (cases.ts) into commands on keys of a given size, and counts their work. */
import { type CountedCluster, TAGS, type Work } from './counted-cluster.js';
import { FIXTURES, padded } from './fixtures.js';

/**
 * `within` has all keys in one partition, and `across` each in another. `multi` also puts the commands in a transaction
 * that begins in a further partition, and `staged` runs that as a staged batch.
 */
export type Route = 'within' | 'across' | 'multi' | 'staged';

const KEY = /^[$!](\w+)$/;

export function routesOf(text: string): readonly Route[] {
  const hasSeveralKeys = text.split('; ').some((command) => command.split(' ').filter((w) => KEY.test(w)).length > 1);
  const standalone: readonly Route[] = hasSeveralKeys ? ['within', 'across'] : ['within'];
  return text.startsWith('watch') ? standalone : [...standalone, 'multi', 'staged'];
}

export class CaseRunner {
  private readonly cluster: CountedCluster;
  /** The last element number that a case has used, by key. */
  private readonly numbers = new Map<string, number>();

  constructor(cluster: CountedCluster) {
    this.cluster = cluster;
  }

  async count(text: string, route: Route, size: number): Promise<Work> {
    const { cluster } = this;
    const keys: string[] = [];
    const commands: (string | Buffer)[][] = [];
    for (const command of text.split('; ')) commands.push(await this.withKeys(command.split(' '), route, size, keys));
    const number = text.includes('#') ? this.nextNumber(keys.find((key) => key.includes('$')) ?? '', size) : 0;
    const numbered = commands.map((words) => words.map((word) => withNumber(word, number)));
    const isTransaction = route === 'multi' || route === 'staged';
    cluster.alwaysStages = route === 'staged';
    try {
      return await cluster.count(
        isTransaction ? [['multi'], ['incr', `${TAGS[0]}home`], ...numbered, ['exec']] : numbered,
      );
    } finally {
      cluster.alwaysStages = false;
      // MOVE takes a key to database 1.
      for (const key of keys.filter((each) => each.includes('!')))
        await cluster.run([
          ['del', key],
          ['select', '1'],
          ['del', key],
          ['select', '0'],
        ]);
    }
  }

  /** Replaces fixtures with keys, which it fills and adds to `keys`. */
  private async withKeys(words: string[], route: Route, size: number, keys: string[]): Promise<(string | Buffer)[]> {
    const replaced: (string | Buffer)[] = [];
    const first = keys.length;
    for (const [i, word] of words.entries()) {
      const fill = FIXTURES[KEY.exec(word)?.[1] ?? ''];
      if (fill === undefined) {
        replaced.push(word === 'DUMPED' ? await this.dumpedSet(size) : word);
        continue;
      }
      const tag = TAGS[route === 'within' ? 1 : 1 + keys.length - first];
      const repeats = route === 'within' ? words.slice(0, i).filter((each) => each === word).length : 0;
      const key = `${tag}${word}:${size}:${repeats}`;
      if (!this.numbers.has(key)) await this.cluster.run(fill(key, size));
      if (word.startsWith('$') && !this.numbers.has(key)) this.numbers.set(key, Math.floor(size / 3));
      keys.push(key);
      replaced.push(key);
    }
    return replaced;
  }

  private nextNumber(key: string, size: number): number {
    const number = (this.numbers.get(key) ?? Math.floor(size / 3)) + 1;
    if (key !== '') this.numbers.set(key, number);
    return number;
  }

  private async dumpedSet(size: number): Promise<Buffer> {
    const reply = await this.cluster.run([await this.withKeys(['dump', '$set'], 'within', size, [])]);
    return Buffer.from(reply.slice(reply.indexOf('\n') + 1, -2), 'latin1');
  }
}

function withNumber(word: string | Buffer, number: number): string | Buffer {
  if (typeof word !== 'string') return word;
  return word.replace(/(e?)#(?:\+(\d+))?/, (_, prefix: string, added: string | undefined) => {
    const sum = number + Number(added ?? 0);
    return prefix === '' ? `${sum}` : prefix + padded(sum);
  });
}
