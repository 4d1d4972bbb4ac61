/**
 * Tests powered-off machines and an unresponsive name server, where packets are silently dropped. Each test is a shell
 * script in its own network, process and mount namespaces, so it reaches nothing outside, and everything disappears
 * when the script exits.
 */
import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { requireBuild } from '../support/dist.js';
import { DCACHE } from '../support/process-cluster.js';
import { needs } from '../support/requirements.js';

const UNSHARE_FLAGS = [
  '--net',
  '--mount',
  '--pid',
  '--fork',
  '--kill-child',
  '--mount-proc',
  '--propagation',
  'private',
];
/** The kernel gives up on a powered-off machine after 130 s. */
const DEADLINE_MS = 100_000;

/** 10.77.0.2 is a machine that is off. `node_ N` starts a node at 127.0.0.1; `until_ COMMAND` tries until it succeeds. */
const SETUP_SCRIPT = `
  set -e
  ip link set lo up
  ip link add here type veth peer name there
  ip link set here up; ip link set there up
  ip addr add 10.77.0.1/24 dev here
  ip neigh replace 10.77.0.2 lladdr 02:00:00:00:00:02 dev here nud permanent
  dcache() { "$NODE" "$DCACHE" "$@"; }
  until_() { until "$@" >/dev/null 2>&1; do :; done; }
`;

const PROBE = `${SETUP_SCRIPT} mount --bind /etc/hosts /etc/hosts; mount --bind /etc/resolv.conf /etc/resolv.conf`;
const CAN_UNSHARE = spawnSync('unshare', [...UNSHARE_FLAGS, 'sh', '-c', PROBE]).status === 0;

let folder: string;
beforeAll(() => {
  requireBuild();
  folder = mkdtempSync(join(tmpdir(), 'dcache-apart-'));
  writeFileSync(
    join(folder, 'program.mjs'),
    `import { DcacheClient } from '${new URL('../../dist/index.js', import.meta.url).href}';
    const client = new DcacheClient({ endpoints: process.argv.slice(2) });
    console.log('program', await client.get('fruit', { timeoutMs: 60_000 }));
    await client.close();`,
  );
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Returns the script's output. The script is killed on a timeout, and the output is then incomplete. */
function runInNamespace(script: string): Promise<string> {
  const env = { PATH: process.env.PATH, NODE: process.execPath, DCACHE };
  const child = spawn('unshare', [...UNSHARE_FLAGS, 'sh', '-c', SETUP_SCRIPT + script], { cwd: folder, env });
  const timer = setTimeout(() => child.kill('SIGKILL'), DEADLINE_MS);
  let printed = '';
  child.stdout.on('data', (text: Buffer) => (printed += text.toString()));
  child.stderr.on('data', (text: Buffer) => (printed += text.toString()));
  return new Promise((resolve) =>
    child.once('close', () => {
      clearTimeout(timer);
      resolve(printed);
    }),
  );
}

describe(
  'while a machine is off',
  { ...needs('root and iproute2, for a network namespace', CAN_UNSHARE), timeout: DEADLINE_MS + 10_000 },
  () => {
    test('commands and programs exit once answered, and changes are sent to the next node', async () => {
      const printed = await runInNamespace(`
      dcache node start --mode raft --nodes 1 2>log &
      until_ dcache kv set fruit cherry -e 127.0.0.1:7101
      # As a node that is paused: the system accepts for it, and nobody answers.
      "$NODE" -e 'require("net").createServer().listen(7999, "127.0.0.1", () => process.kill(process.pid, "SIGSTOP"))' &
      dcache kv get fruit -e 10.77.0.2:7101,127.0.0.1:7101
      echo
      dcache cluster status -e 10.77.0.2:7101,127.0.0.1:7101 >status
      dcache doctor -e 10.77.0.2:7101,127.0.0.1:7101 >findings || true
      "$NODE" program.mjs 10.77.0.2:7101 127.0.0.1:7101
      dcache cluster add n2 -e 127.0.0.1:7999,127.0.0.1:7101
      dcache cluster remove n2 -e 10.77.0.2:7101,127.0.0.1:7101
      echo all have ended`);
      expect(printed).toMatch(/^cherry\nprogram cherry\nn2 may join.*\nn2 is no longer a member\nall have ended\n$/);
    });

    test('nodes find each other by name, although the name server does not answer for other names', async () => {
      const printed = await runInNamespace(`
      { echo nameserver 127.0.0.1; echo options timeout:30 attempts:5; } > resolv.conf; mount --bind resolv.conf /etc/resolv.conf
      echo 127.0.0.1 localhost three four five > hosts; mount --bind hosts /etc/hosts
      "$NODE" -e 'require("dgram").createSocket("udp4").bind(53, "127.0.0.1")' &
      peers=n1=one:7201,n2=two:7202,n3=three:7203,n4=four:7204,n5=five:7205
      for n in 3 4 5; do
        dcache node start --mode raft --id n$n --peers $peers --http-listen off --redis-listen off \\
          --listen 127.0.0.1:710$n --control-listen 127.0.0.1:720$n 2>log$n &
      done
      until_ dcache kv set fruit cherry -e 127.0.0.1:7103
      # With threads for two names, both of which it asks for in vain.
      mkfifo told; "$NODE" program.mjs one:7101 two:7102 three:7103 >told 2>&1 &
      read -r line <told; echo "$line"`);
      expect(printed).toBe('program cherry\n');
    });
  },
);
