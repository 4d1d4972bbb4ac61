/**
 * Tests the default layout, in which nodes have no explicit addresses, as in the README. These integration tests use
 * its fixed ports, so they run sequentially, and report if another process holds the ports.
 */
import { existsSync, mkdtempSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { EXIT_RESTART } from '../../src/base/errors.js';
import type { Child } from '../support/child.js';
import { DCACHE } from '../support/process-cluster.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { beforeTimeout, LONG_TIMEOUT_MS } from '../support/wait-for.js';
import { isAlive, portsInUse, takeDefaultPorts, useDefaultLayout } from './default-ports.js';
import { untilRedundant } from './ecc-scenario.js';
import { runScenario } from './harness.js';
import { Load } from './load/load.js';

describe.sequential('the default layout', () => {
  beforeAll(takeDefaultPorts);

  test('three nodes started without --id take the first free ids, and one alone reports what is missing', async () => {
    await runScenario(async (scenario) => {
      useDefaultLayout(scenario, 3);
      const first = scenario.spawn('first', ['node', 'start', '--mode', 'raft']);
      await first.waitForOutput('n1 listens on 127.0.0.1:7101, data in .dcache/raft/n1');
      await first.waitForOutput('1 of 3 nodes up, 2 needed: run this in another terminal, or `');

      const endpoints = ['--endpoints', '127.0.0.1:7101,127.0.0.1:7102', '--timeout', `${LONG_TIMEOUT_MS}ms`];
      const refused = await beforeTimeout(
        'the write is refused',
        scenario.cli(['kv', 'set', 'fruit', 'cherry', ...endpoints]),
      );
      expect(refused).toEqual({
        exitCode: 3,
        stdout: '',
        stderr: `error: 1 of 3 nodes up, 2 needed; unreachable: n2, n3. See \`${DCACHE} cluster recover ${endpoints.slice(0, 2).join(' ')}\`\n`,
      });

      // Both start at once, and binding the ports decides which gets which slot.
      const others = ['second', 'third'].map((name) => scenario.spawn(name, ['node', 'start', '--mode', 'raft']));
      await Promise.all(others.map((node) => node.waitForOutput('listens on')));
      const addresses = others.map((node) => /n\d listens on \S+/.exec(node.output)?.[0]).sort();
      expect(addresses).toEqual(['n2 listens on 127.0.0.1:7102,', 'n3 listens on 127.0.0.1:7103,']);
      await scenario.untilServing();

      expect(await scenario.cli(['kv', 'set', 'fruit', 'cherry'])).toMatchObject({ exitCode: 0, stdout: 'OK\n' });
      const fourth = await scenario.cli(['node', 'start', '--mode', 'raft']);
      expect(fourth.exitCode).toBe(5);
      expect(fourth.stderr).toMatch(/^error: all 3 node ids of the default layout are in use /m);
    });
  });

  test('cluster start runs three nodes until Ctrl-C or its death, exclusively, and their data survive a restart', async () => {
    await runScenario(async (scenario) => {
      useDefaultLayout(scenario, 3);
      const start = ['cluster', 'start', '--mode', 'raft', '--nodes', '3'];
      const cluster = scenario.spawn('cluster start', start);
      await cluster.waitForOutput('The cluster is running.');
      expect(cluster.stdout).toContain('3 of 3 nodes up, 1 more node may fail');
      const pids = (await scenario.untilServing()).nodes.map((node) => node.pid);
      expect(await scenario.cli(['kv', 'set', 'fruit', 'cherry'])).toMatchObject({ exitCode: 0 });

      cluster.signal('SIGINT');
      expect(await cluster.exited).toEqual({ exitCode: 0, signal: null });
      expect(pids.filter(isAlive)).toEqual([]);
      expect(await portsInUse()).toEqual([]);

      const again = scenario.spawn('cluster start again', start);
      await again.waitForOutput('The cluster is running.');
      expect(await scenario.cli(['kv', 'get', 'fruit'])).toMatchObject({ exitCode: 0, stdout: 'cherry' });

      // On a busy machine the first node may respond too late, and the error then says that its ports are in use.
      const second = await scenario.until('the first node responds', async () => {
        const answer = await scenario.cli([...start, '--data-dir', 'second']);
        return answer.stderr.includes('another process listens') ? undefined : answer;
      });
      expect(second).toMatchObject({ exitCode: 5, stdout: '' });
      expect(second.stderr).toMatch(
        /^error: a cluster is already running here: n1, n2, n3, raft mode\. .* --base-port 8100\. See: .*dcache cluster status$/m,
      );

      const left = (await scenario.untilServing()).nodes.map((node) => node.pid);
      await again.kill();
      await scenario.until('all nodes have stopped', () => left.filter(isAlive).length === 0);
    });
  });

  test('Ctrl-C during cluster startup leaves nothing behind', async () => {
    await runScenario(async (scenario) => {
      useDefaultLayout(scenario, 3);
      const cluster = scenario.spawn('cluster start', ['cluster', 'start', '--mode', 'raft', '--nodes', '3']);
      await scenario.until('a node listens', async () => (await portsInUse()).length > 0);
      cluster.signal('SIGINT');
      await cluster.waitForOutput('stopped');
      expect(await cluster.exited, cluster.tail).toEqual({ exitCode: 0, signal: null });
      expect(await portsInUse()).toEqual([]);
    });
  });

  test.each(['raft', 'ecc'])(
    'a cluster of %s mode is restarted node by node under load, and no client notices',
    async (mode) => {
      await runScenario(async (scenario) => {
        useDefaultLayout(scenario, 3);
        const cluster = scenario.spawn('cluster start', ['cluster', 'start', '--mode', mode, '--nodes', '3']);
        await cluster.waitForOutput('The cluster is running.');
        const before = (await scenario.untilServing()).nodes.map(({ pid }) => pid);
        const load = new Load(scenario.client());
        await load.untilWritten(200);

        const restarted = await scenario.cli(['cluster', 'restart', '--json']);
        const events = restarted.stdout
          .trim()
          .split('\n')
          .map((line) => JSON.parse(line) as { event: string });
        expect(restarted.exitCode, restarted.stdout + cluster.output).toBe(0);
        expect(events.filter(({ event }) => event === 'back')).toHaveLength(3);
        expect(events.at(-1)).toMatchObject({ event: 'done' });
        const pids = (await scenario.untilServing()).nodes.map(({ pid }) => pid);
        expect(pids.filter((pid) => before.includes(pid))).toEqual([]);
        expect(cluster.output).toContain('n1 has exited and is restarting');

        await load.untilWritten(200);
        await load.settle(scenario.client());
        expect(load.failures).toEqual([]);
        cluster.signal('SIGTERM');
        expect(await cluster.exited).toEqual({ exitCode: 0, signal: null });
      });
    },
  );

  test('a node without a supervisor is not restarted, nor one that the cluster needs', async () => {
    await runScenario(async (scenario) => {
      useDefaultLayout(scenario, 3);
      const [one, two, three] = ['n1', 'n2', 'n3'].map((id) =>
        scenario.spawn(id, ['node', 'start', '--mode', 'raft', '--id', id]),
      );
      await scenario.untilServing();
      const restart = scenario.spawn('restart', ['cluster', 'restart', 'n2']);
      await restart.waitForOutput('n2: it has no supervisor, so restart it now:');
      expect(restart.stdout).toContain(
        `kill ${two?.pid}\n    ${DCACHE} node start --id n2 --mode raft --nodes 3 --data-dir ${join(scenario.folder, '.dcache/raft/n2')}\n`,
      );
      two?.signal('SIGTERM');
      await two?.exited;
      expect(await scenario.cli(['cluster', 'restart', 'n1'])).toMatchObject({
        exitCode: 3,
        stderr: expect.stringMatching(
          /^error: the cluster cannot serve without n1 now: n2 is down; see `\S+dcache cluster status --endpoints \S+`\n$/,
        ) as string,
      });
      const again = ['node', 'start', '--mode', 'raft', '--id', 'n2', '--supervised'];
      const supervised = scenario.spawn('n2 again', again);
      expect((await restart.exited).exitCode).toBe(0);
      expect(restart.stdout).toContain('n2: back in sync');

      const secondRestart = scenario.spawn('restart again', ['cluster', 'restart', 'n2']);
      expect(await supervised.exited).toEqual({ exitCode: EXIT_RESTART, signal: null });
      scenario.spawn('n2 by its supervisor', again);
      expect((await secondRestart.exited).exitCode).toBe(0);
      for (const node of [one, three]) expect(node?.running).toBe(true);
    });
  });

  test('cluster start --mode ecc runs five nodes until Ctrl-C; started individually they keep their data, and tolerate two failures', async () => {
    await runScenario(async (scenario) => {
      useDefaultLayout(scenario, 5);
      const cluster = scenario.spawn('cluster start', ['cluster', 'start', '--mode', 'ecc']);
      await cluster.waitForOutput('The cluster is running.');
      expect(cluster.stdout).toContain('RS(3,2): serving; 2 more nodes may fail');
      expect(cluster.stdout).toContain('acknowledged writes survive a restart.');
      const pids = (await scenario.untilServing()).nodes.map((node) => node.pid);
      expect(await scenario.cli(['kv', 'set', 'fruit', 'cherry'])).toMatchObject({ exitCode: 0 });
      expect((await scenario.cli(['cluster', 'map'])).stdout).toContain('20 groups, 60 partitions');

      cluster.signal('SIGINT');
      expect(await cluster.exited, cluster.tail).toEqual({ exitCode: 0, signal: null });
      expect(pids.filter(isAlive)).toEqual([]);
      expect(await portsInUse()).toEqual([]);

      const start = (name: string): Child => scenario.spawn(name, ['node', 'start', '--mode', 'ecc']);
      const nodes = ['first', 'second', 'third', 'fourth', 'fifth'].map(start);
      await Promise.all(nodes.map((node) => node.waitForOutput('listens on')));
      const addresses = nodes.map((node) =>
        /(n\d) listens on \S+, data in (\S+)/.exec(node.output)?.slice(1).join(' '),
      );
      expect(addresses.sort()).toEqual([1, 2, 3, 4, 5].map((number) => `n${number} .dcache/ecc/n${number}`));
      await scenario.untilServing();
      await untilRedundant(scenario);

      await Promise.all(nodes.slice(0, 2).map((node) => node.kill()));
      expect(await scenario.cli(['kv', 'get', 'fruit'])).toMatchObject({ exitCode: 0, stdout: 'cherry' });
      expect(await scenario.cli(['kv', 'set', 'fruit', 'plum'])).toMatchObject({ exitCode: 0, stdout: 'OK\n' });
    });
  });

  test('a second cluster runs beside the first, and all hints give the same start command for its dead node', async () => {
    await runScenario(async (scenario) => {
      const own = ['--base-port', '8100'];
      const first = scenario.spawn('first', ['cluster', 'start', '--mode', 'raft', '--nodes', '1']);
      const second = scenario.spawn('second', ['cluster', 'start', '--mode', 'ecc', '--nodes', '3', ...own]);
      await Promise.all([first, second].map((cluster) => cluster.waitForOutput('The cluster is running.')));
      expect(second.stdout).toContain(`${DCACHE} cluster status --base-port 8100\n`);
      expect(second.stdout).toContain('redis-cli -p 8702 sentinel get-master-addr-by-name mymaster');
      expect(first.stdout).not.toContain('kill -9');
      const reported = async <Output>(...args: string[]): Promise<Output> =>
        JSON.parse((await scenario.cli([...args, ...own, '--json'])).stdout) as Output;

      const { nodes } = await reported<{ nodes: { pid: number }[] }>('cluster', 'status');
      // Nodes fetch each other's start commands shortly after they have started.
      const files = ['n1', 'n2'].map((id) => join(scenario.folder, '.dcache/8100/ecc', id, 'start-commands.json'));
      const hasCommand = (file: string): boolean => existsSync(file) && readFileSync(file, 'utf8').includes('"n3"');
      await scenario.until('n1 and n2 have the start command of n3', () => Promise.resolve(files.every(hasCommand)));
      process.kill(nodes[2]?.pid ?? 0, 'SIGKILL');
      await second.waitForOutput('n3 was killed by SIGKILL');
      const command = `${DCACHE} node start --id n3 --mode ecc --nodes 3 --k 2 --m 1 --data-dir ${join(scenario.folder, '.dcache/8100/ecc/n3')} --base-port 8100`;
      expect(second.stdout).toContain(`in another terminal: ${command}\n`);
      const commands = [['cluster', 'recover', '--explain'], ['top'], ['doctor']];
      for (const way of commands) {
        const name = `${way.join(' ')} says how to start it`;
        await scenario.until(name, async () => JSON.stringify(await reported(...way)).includes(command));
      }

      const otherDir = mkdtempSync(join(scenario.folder, 'elsewhere-'));
      const [, ...args] = command.split(' ');
      scenario.spawn('n3 again', args, { cwd: otherDir });
      expect((await scenario.cli(['cluster', 'recover', ...own])).exitCode).toBe(0);
      expect(readdirSync(otherDir)).toEqual([]);
      for (const cluster of [first, second]) cluster.signal('SIGTERM');
      await Promise.all([first, second].map((cluster) => cluster.exited));
    });
  });

  // Other systems have no /proc that shows when all nodes have started.
  test('when cluster start dies before its nodes monitor it, they are not orphaned either', NEEDS_LINUX, async () => {
    await runScenario(async (scenario) => {
      useDefaultLayout(scenario, 3);
      const cluster = scenario.spawn('cluster start', ['cluster', 'start', '--mode', 'raft', '--nodes', '3']);
      const logs = ['n1', 'n2', 'n3'].map((id) => join(scenario.folder, '.dcache/raft', id, 'node.log'));
      // The log file exists shortly before its node does.
      const inFlight = (): boolean => logs.every(existsSync) && childrenOf(cluster.pid) === 3;
      await scenario.until('the nodes are starting', () => Promise.resolve(inFlight()));
      await cluster.kill();
      const haveStopped = (): boolean => logs.every((log) => readFileSync(log, 'utf8').includes('has stopped'));
      await scenario.until('all nodes have stopped', () => Promise.resolve(haveStopped()));
    });
  });
});

function childrenOf(pid: number): number {
  return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean).length;
}
