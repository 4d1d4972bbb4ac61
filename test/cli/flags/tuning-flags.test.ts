import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

const TUNING =
  'tick-ms heartbeat-ticks election-ticks heartbeat-ms lease-ms drift-percent rebuild-delay snapshot-bytes kept-entries';

const dcache = (...args: string[]): string =>
  execFileSync(process.execPath, ['bin/dcache', ...args], { encoding: 'utf8' });

test.each(['node', 'cluster'])('only the long help of %s start lists the tuning flags', (topic) => {
  const [short, long] = [dcache(topic, 'start', '--help'), dcache(topic, 'start', '--help-all')];
  expect(short).toContain('--max-memory=');
  expect(short).toContain('--help-all');
  for (const flag of TUNING.split(' ')) {
    expect(short).not.toContain(`--${flag}=`);
    expect(long).toContain(`--${flag}=`);
  }
});
