import { expect, test } from 'vitest';
import { EXIT_CODES } from './arguments.js';
import { simulate } from './cli.js';

async function output(...args: string[]): Promise<{ code: number; text: string }> {
  const lines: string[] = [];
  const code = await simulate(args, (line) => lines.push(line));
  return { code, text: lines.join('\n') };
}

test('--help names every exit code', async () => {
  const { code, text } = await output('--help');
  expect(code).toBe(0);
  for (const number of Object.values(EXIT_CODES)) expect(text).toContain(`\n  ${number}  `);
});

test.each([
  [['--mode', 'both'], '--mode is raft or ecc'],
  [['--workloads', 'history,story'], 'not "story"'],
  [['--seed', '1.5'], '--seed is a whole number'],
  [['--seeds', '0'], '--seeds is a whole number from 1'],
  [['--cut', '{'], 'JSON'],
  [['--minimize', '--seeds', '2'], 'for one seed'],
  [['--report', 'nowhere'], 'recorded no run in "nowhere"'],
  [['--sed', '1'], "'--sed'"],
])('%j is refused with the reason', async (args, why) => {
  const { code, text } = await output(...args);
  expect(code).toBe(EXIT_CODES.usage);
  expect(text).toContain(why);
});

test('one seed prints the same trace each time', async () => {
  const [first, second] = [
    await output('--seed', '3', '--mode', 'raft'),
    await output('--seed', '3', '--mode', 'raft'),
  ];
  expect(first.code).toBe(0);
  expect(first.text).toMatch(/^seed 3 passed, trace [0-9a-f]{16}/);
  expect(second.text).toBe(first.text);
});
