import { expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { followReshape, type ReshapeProgress } from '../../../src/cli/reshape/follow-reshape.js';
import type { ShapeReport } from '../../../src/core/cluster/map/map-report.js';
import type { ClusterReport } from '../../../src/service/reports/cluster-report.js';
import { migrated, reshaping, statusOf } from '../../core/cluster/reshape/some-reshapes.js';
import { newMap } from '../../core/cluster/some-maps.js';
import { DOWN } from '../some-reports.js';

const OLD = newMap(2, 1);
const BEGUN = reshaping(OLD, { k: 3, m: 2 });
const at = (migrations: number, down = 0): ClusterReport =>
  statusOf(migrated(BEGUN, migrations), 5, (number) => (number === down ? DOWN : {}), 10 + migrations);

async function follow(answers: (ClusterReport | DcacheError)[]): Promise<[ShapeReport, readonly string[]]> {
  const shown: ReshapeProgress[] = [];
  const shape = await followReshape(10, {
    fetchReport: () => {
      const answer = answers.shift() ?? new Error('the reshape has ended');
      return answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer);
    },
    onProgress: (progress) => shown.push(progress),
    pause: () => Promise.resolve(),
  });
  return [shape, shown.map(({ percent, paused }) => `${percent}% ${paused ?? ''}`.trim())];
}

test('a map from before the reshape is not taken for its end', async () => {
  expect(await follow([statusOf(OLD, 5), at(0), at(2), at(2), at(5)])).toEqual([
    { k: 3, m: 2, groups: 5 },
    ['0%', '40%'],
  ]);
});

test('only a lasting pause is shown', async () => {
  const [, shown] = await follow([at(2, 4), at(2), ...new Array<ClusterReport>(4).fill(at(2, 5)), at(2), at(5)]);
  expect(shown).toEqual(['40%', '40% n5 is down', '40%']);
});

test('it outlasts a restart of all nodes, but not a refusal', async () => {
  const unreachable = new Array<DcacheError>(4).fill(new DcacheError('UNREACHABLE', 'no node is reachable'));
  expect((await follow([at(2), ...unreachable, at(5)]))[1]).toEqual(['40%', '40% the cluster is not responding']);
  await expect(follow([at(2), new DcacheError('NOT_ALLOWED', 'the user was removed')])).rejects.toThrow('removed');
});
