import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.js';
import { Segment } from '../../../../src/core/store/segments/segment.js';
import { SegmentSearch } from '../../../../src/core/store/segments/segment-search.js';
import { SlabPool } from '../../../../src/core/store/segments/slab-pool.js';

test('it finds what a scan finds, including ties, and visits only a few blocks', () => {
  const [prng, pool] = [new Prng(1), new SlabPool()];
  const segments = Array.from({ length: 4_000 }, (_, number) => new Segment(pool, number, number, 4096, 4096));
  let visits = 0;
  const search = new SegmentSearch(segments, ({ liveBytes }) => {
    visits++;
    return liveBytes;
  });
  const accepts = ({ number }: Segment): boolean => number > 40;
  for (let round = 0; round < 500; round++) {
    for (let changes = 0; changes < 10; changes++) {
      const segment = prng.pick(segments);
      segment.liveBytes += prng.below(4);
      search.onChanged(segment);
    }
    const highest = Math.max(...segments.filter(accepts).map(({ liveBytes }) => liveBytes));
    const best = search.best(2, accepts);
    expect(best).toBe(segments.find((each) => accepts(each) && highest > 2 && each.liveBytes === highest));
    if (best !== undefined) best.liveBytes = 0;
  }
  expect(visits / 500).toBeLessThan(200);
});
