import { expect, test } from 'vitest';
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { finished } from '../../../src/base/paced.js';
import { Prng } from '../../../src/base/prng.js';
import { type End, List } from '../../../src/core/types/list.js';
import { TreeRoot } from '../../../src/core/types/tree-root.js';
import { runs } from '../../support/effort.js';
import { PlainFields } from './plain-fields.js';

const SMALL_PAGES = { isSorted: false, pageBytes: 40 };
const ENDS: readonly End[] = ['left', 'right'];

/** Applies one random change to a list and to its model. */
function change(list: List, model: string[], prng: Prng, grows: boolean): void {
  const [end, at, count] = [prng.pick(ENDS), prng.below(model.length + 1), 1 + prng.below(12)];
  const text = (): string => `${prng.below(50)}`.padEnd(prng.pick([0, 0, 0, 0, 10, 20, 200]));
  if (prng.chance(grows ? 5 : 1, 8)) {
    for (const element of Array.from({ length: count }, text)) {
      list.push(end, fromLatin1(element));
      model.splice(end === 'left' ? 0 : model.length, 0, element);
    }
    return;
  }
  switch (prng.below(6)) {
    case 0:
      model.splice(at, 0, text());
      return list.insert(at, fromLatin1(model[at] ?? ''));
    case 1:
      return expect(finished(list.erase(at, at + count))).toBe(model.splice(at, count).length);
    case 2:
      return expect(finished(list.popMany(end, count)).map(toLatin1)).toEqual(
        end === 'left' ? model.splice(0, count) : model.splice(-count).reverse(),
      );
    case 3:
      if (model.splice(at, 1).length > 0) list.removeAt(at);
      return;
    default: {
      const popped = list.pop(end);
      expect(popped && toLatin1(popped)).toBe(end === 'left' ? model.shift() : model.pop());
    }
  }
}

test('a list behaves like an array while it grows, shrinks and changes its form', () => {
  for (let seed = 1; seed <= runs(12); seed++) {
    const [fields, prng] = [new PlainFields(), new Prng(seed)];
    const model: string[] = [];
    let list = new List(fields, SMALL_PAGES);
    for (let step = 0; step < 600; step++) {
      fields.allowsCompactTrees = step > 30;
      // A script keeps the decoded list between its commands.
      if (prng.chance(1, 2)) list = new List(fields, SMALL_PAGES);
      change(list, model, prng, step % 200 < 50);
      if (prng.chance(1, 60)) list.convertToPlain();
      list.save();
      const stored = new List(fields, SMALL_PAGES);
      const from = prng.below(model.length + 1);
      const parts = [stored.slice(0, from), stored.slice(from, Infinity)].flatMap(finished);
      expect(parts.map(toLatin1).join(), `seed ${seed}`).toBe(model.join());
      const [found = -1] = finished(stored.find(fromLatin1('7'), { from: 'right', count: 1 }));
      expect([found, new TreeRoot(fields.get('r')).length]).toEqual([model.lastIndexOf('7'), model.length]);
    }
    finished(list.erase(0, model.length));
    list.save();
    expect(fields.fields.size).toBe(0);
  }
});

test.each([
  [true, 'deque', 1.3],
  [false, 'plain', 2.2],
])('with compact trees %s a queue is %s, and a command writes at most %f fields', (isAllowed, form, maximum) => {
  const fields = new PlainFields();
  fields.allowsCompactTrees = isAllowed;
  const run = (work: (list: List) => unknown): void => {
    const list = new List(fields);
    work(list);
    list.save();
  };
  const element = new Uint8Array(16);
  run((list) => finished(list.pushAll('left', new Array<Uint8Array>(10_000).fill(element))));
  fields.writes = 0;
  for (let i = 0; i < 500; i++) {
    run((list) => list.push('left', element));
    run((list) => list.pop('right'));
  }
  expect(fields.writes / 1_000).toBeLessThan(maximum);
  expect(new TreeRoot(fields.get('r')).form).toBe(form);
});
