import fc from 'fast-check';
import { expect, test } from 'vitest';
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { finished } from '../../../src/base/paced.js';
import { Prng } from '../../../src/base/prng.js';
import {
  inOrder,
  membersIn,
  readScores,
  scoreBytes,
  type ScoredMember,
  scoreIn,
  SortedSet,
} from '../../../src/core/types/sorted-set.js';
import { runs } from '../../support/effort.js';
import { PlainFields } from './plain-fields.js';

const someScore = fc.oneof(fc.integer({ min: -3, max: 3 }), fc.double({ noNaN: true }));

test('scores compare as their bytes do, and there is one zero', () => {
  fc.assert(
    fc.property(someScore, someScore, (a, b) => {
      expect(Buffer.compare(scoreBytes(a), scoreBytes(b))).toBe(a < b ? -1 : a > b ? 1 : 0);
      expect(scoreIn(scoreBytes(a))).toBe(a === 0 ? 0 : a);
    }),
  );
});

/** Runs one command, without any state from the previous one. */
function runOn<Result>(fields: PlainFields, work: (set: SortedSet) => Result): Result {
  const set = new SortedSet(fields);
  const result = work(set);
  set.save();
  return result;
}

const someMember = fc.string({ maxLength: 2 });
const someStep = fc.oneof(
  fc.record({ type: fc.constant('put' as const), member: someMember, score: someScore }),
  fc.record({ type: fc.constant('remove' as const), member: someMember }),
  fc.record({ type: fc.constant('cut' as const), from: fc.nat(40), count: fc.nat(5) }),
);

test('after random operations, members have their scores and are in score order', () => {
  fc.assert(
    fc.property(fc.array(someStep, { maxLength: 120 }), someScore, (steps, limit) => {
      const fields = new PlainFields();
      const run = <Result>(work: (set: SortedSet) => Result): Result => runOn(fields, work);
      let plain: ScoredMember[] = [];
      const encodedReply = (members: readonly ScoredMember[]): unknown =>
        members.map(({ member, score }) => [Buffer.from(member).toString(), score === 0 ? 0 : score]);
      for (const step of steps) {
        if (step.type === 'cut') {
          const removed = run((set) => finished(set.remove(step.from, step.from + step.count)));
          expect(encodedReply(removed)).toEqual(encodedReply(plain.splice(step.from, step.count)));
          continue;
        }
        const member = Buffer.from(step.member);
        const old = plain.find((other) => member.equals(other.member));
        run((set) => {
          expect(set.scoreOf(member)).toBe(old?.score === 0 ? 0 : old?.score);
          if (step.type === 'put') set.put({ member, score: step.score }, old?.score);
          else if (old !== undefined) finished(set.removeAll([member]));
        });
        plain = plain.filter((other) => other !== old);
        if (step.type === 'put') plain.push({ member, score: step.score });
        plain.sort(inOrder);
      }
      run((set) => {
        expect(set.count).toBe(plain.length);
        expect(encodedReply(finished(set.slice(0, set.count)))).toEqual(encodedReply(plain));
        for (const [rank, scored] of plain.entries()) expect(set.rankOf(scored)).toBe(rank);
        expect(set.rankOfScore(limit, false)).toBe(plain.filter(({ score }) => score < limit).length);
        expect(set.rankOfScore(limit, true)).toBe(plain.filter(({ score }) => score <= limit).length);
        finished(set.remove(0, set.count));
      });
      expect(fields.fields.size).toBe(0);
    }),
    { numRuns: runs(400) },
  );
});

test('of a hundred thousand members a change touches a few fields', () => {
  const fields = new PlainFields();
  const run = (work: (set: SortedSet) => unknown): unknown => runOn(fields, work);
  run((set) => {
    finished(set.fill(Array.from({ length: 100_000 }, (_, i) => ({ member: Buffer.from(`m${i}`), score: i }))));
  });
  for (const work of [
    (set: SortedSet) => set.put({ member: Buffer.from('m5'), score: 70_000.5 }, 5),
    (set: SortedSet) => finished(set.remove(0, 1)),
    (set: SortedSet) => finished(set.slice(50_000, 50_010)),
  ]) {
    [fields.reads, fields.writtenBytes] = [0, 0];
    run(work);
    expect(fields.reads).toBeLessThanOrEqual(8);
    expect(fields.writtenBytes).toBeLessThan(8_000);
  }
});

test.each([
  ['from the start', 0],
  ['while it is small', 10],
  ['when it is large', 900],
])('a set that is converted to the current encoding %s keeps its order, ranks and scores', (_, upgradedAt) => {
  const [fields, prng] = [new PlainFields(), new Prng(1 + upgradedAt)];
  const model: ScoredMember[] = [];
  for (let step = 0; step < 3_000; step++) {
    fields.allowsCompactTrees = step >= upgradedAt;
    // Equal scores and a long common prefix make long separators, and so a high tree.
    const scored = { member: fromLatin1(`${step}`.padStart(40)), score: prng.below(30) };
    runOn(fields, (set) => {
      if (step > 1_000 && prng.chance(1, 12)) {
        const [from, count] = [prng.pick([0, prng.below(model.length + 1)]), prng.below(36)];
        expect(finished(set.remove(from, from + count))).toEqual(model.splice(from, count));
      }
      set.put(scored, undefined);
    });
    const rank = model.findLastIndex((other) => inOrder(other, scored) < 0) + 1;
    model.splice(rank, 0, scored);
    const probe = prng.below(model.length);
    expect(new SortedSet(fields).rankOf(model[probe] ?? scored)).toBe(probe);
    if (step > 40 && step % 500 !== 0) continue;
    const all = [...fields.fields].flatMap(([name, value]) => membersIn({ name: fromLatin1(name), value }));
    expect(all.sort(inOrder)).toEqual(model);
    const read = (names: readonly Uint8Array[]) => names.map((name) => fields.get(toLatin1(name)) ?? null);
    expect(readScores([scored.member, fromLatin1('missing')], read)).toEqual([scored.score, undefined]);
    if (step === 12) expect(fields.fields.size).toBe(upgradedAt > step ? 14 : 1);
  }
  expect(runOn(fields, (set) => finished(set.remove(0, set.count)))).toEqual(model);
  expect(fields.fields.size).toBe(0);
});

test.each([0, 150])(
  'members with long common prefixes keep their order if separators are truncated from step %i',
  (from) => {
    const [fields, prng] = [new PlainFields(), new Prng(1 + from)];
    const model: ScoredMember[] = [];
    for (let step = 0; step < 900; step++) {
      fields.allowsCompactTrees = fields.allowsLargeElements = step >= from;
      const prefix = '5'.repeat(prng.pick([0, 1_013, 1_015, 1_016, 2_000, 20_000]));
      const scored = { member: fromLatin1(prefix + prng.below(200)), score: prng.below(2) };
      runOn(fields, (set) => {
        if (model.length > 0 && prng.chance(step % 450 < 250 ? 1 : 9, 10))
          for (const removed of model.splice(prng.below(model.length), 2)) finished(set.removeAll([removed.member]));
        else if (set.scoreOf(scored.member) === undefined) {
          set.put(scored, undefined);
          model.splice(model.findLastIndex((other) => inOrder(other, scored) < 0) + 1, 0, scored);
        }
      });
      const [set, probe] = [new SortedSet(fields), prng.below(model.length + 1)];
      expect(set.rankOf(scored)).toBe(model.filter((other) => inOrder(other, scored) < 0).length);
      expect(set.at(probe)).toEqual(model[probe]);
      if (step > from) expect(fields.get('r')?.length ?? 0).toBeLessThan(4_000);
    }
  },
);

test.each([
  ['short members', true, [0], 3_000],
  ['few members', true, [0], 90],
  ['the plain form', false, [0, 30], 1_500],
  ['long members', true, [0, 0, 0, 300, 1_015, 2_000, 20_000], 200],
])('changes of many members at once agree with a model, with %s', (_, isCurrent, prefixes, size) => {
  const [fields, prng] = [new PlainFields(), new Prng(size)];
  fields.allowsCompactTrees = fields.allowsLargeElements = isCurrent;
  const names = Array.from({ length: size }, (_, i) => `${'5'.repeat(prng.pick(prefixes))}.${i}`);
  const model = new Map<string, number>();
  const textOf = (all: ScoredMember[]): string => all.map(({ member, score }) => toLatin1(member) + score).join();
  for (let step = 0; step < 60; step++) {
    const some = Array.from({ length: prng.pick([3, size / 10, size, 9 * size]) }, () => prng.pick(names));
    if (prng.chance(2, 5)) {
      runOn(fields, (set) => finished(set.removeAll(some.map(fromLatin1))));
      for (const name of some) model.delete(name);
    } else {
      const [base, spread] = [prng.below(9), prng.pick([1, 9])];
      const changes = [...new Set(some)].map((name) => {
        const change = { member: fromLatin1(name), score: base + prng.below(spread), old: model.get(name) };
        model.set(name, change.score);
        return change;
      });
      runOn(fields, (set) => finished(set.putAll(changes)));
    }
    const sorted = Array.from(model, ([name, score]) => ({ member: fromLatin1(name), score })).sort(inOrder);
    const indexed = [...fields.fields].flatMap(([name, value]) => membersIn({ name: fromLatin1(name), value }));
    const set = new SortedSet(fields);
    expect(textOf(finished(set.slice(0, Infinity)))).toBe(textOf(sorted));
    expect(textOf(indexed.sort(inOrder))).toBe(textOf(sorted));
    expect(sorted.findIndex((scored, rank) => set.rankOf(scored) !== rank)).toBe(-1);
  }
  runOn(fields, (set) => finished(set.removeAll(names.map(fromLatin1))));
  expect(fields.fields.size).toBe(0);
});
