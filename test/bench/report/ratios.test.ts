import { expect, test } from 'vitest';
import type { ComparedSystem } from '../../../src/bench/report/compare-report.js';
import { RATIO_COLUMNS, ratioRows, residentRows } from '../../../src/bench/report/ratios.js';

const system = (name: ComparedSystem['system'], bytesPerEntry: number): ComparedSystem => ({
  system: name,
  name,
  version: '1',
  tolerates: 2,
  processes: 5,
  rounds: [],
  bytesPerEntry,
  residentGrowthPerEntry: 0,
});

test('memory is compared with memory, and not with the files of etcd', () => {
  const rows = ratioRows({ systems: [system('ecc', 100), system('redis-wait', 400), system('etcd', 800)] });
  const bytes = 1 + RATIO_COLUMNS.indexOf('bytes per entry');
  expect(rows.map((row) => row[bytes])).toEqual(['0.25', 'on disk']);
});

test('resident memory is shown beside the data, and is compared only where that is fair and known', () => {
  const after = (name: ComparedSystem['system'], residentBytes: number | null): ComparedSystem => ({
    ...system(name, 1),
    memoryAfter: { heldBytes: 100, residentBytes },
  });
  const others = [
    after('redis-wait', 400),
    { ...after('redis', 100), tolerates: 0 },
    after('etcd', 50),
    after('raft', null),
  ];
  expect(residentRows({ systems: [after('ecc', 300), ...others, system('memcached', 1)] })).toEqual([
    ['ecc', '100 B', '300 B', '-'],
    ['redis-wait', '100 B', '400 B', '0.75'],
    ['redis', '100 B', '100 B', 'tolerates none'],
    ['etcd', '100 B', '50 B', 'on disk'],
    ['raft', '100 B', 'unknown', 'unknown'],
    ['memcached', 'unknown', 'unknown', 'unknown'],
  ]);
});
