/** Tests that no other user can read what nodes and commands write, whatever the umask. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { runScenario, SCENARIO_TIMEOUT_MS } from './harness.js';

test.each(['ecc', 'raft'] as const)(
  'all files of a node in %s mode are private',
  { timeout: SCENARIO_TIMEOUT_MS },
  (mode) =>
    runScenario(
      async (scenario) => {
        const umask = process.umask(0);
        onTestFinished(() => void process.umask(umask));
        await scenario.startAll({ 'snapshot-bytes': '4096' });
        for (const command of [
          `kv set fruit ${'cherry'.repeat(2_000)}`,
          'kv get fruit --output out-value',
          'kv dump --output out-dump',
          `backup out-backup --endpoints ${scenario.endpoints.join()}`,
          'cluster bug-report --output out-report',
          'cluster stop',
        ])
          expect(await scenario.cli(command.split(' '))).toMatchObject({ exitCode: 0 });
        await scenario.node('n1').exited;

        const names = readdirSync(scenario.folder, { recursive: true, encoding: 'utf8' });
        const written = names.filter((name) => /^(data|out)-/.test(name));
        expect(written).toEqual(expect.arrayContaining(['out-backup', 'data-n1/log/data.mdb']));
        expect(written.filter((name) => statSync(join(scenario.folder, name)).mode & 0o077)).toEqual([]);
      },
      { mode, nodes: 1 },
    ),
);
