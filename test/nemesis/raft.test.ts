/**
 * Runs `npm run nemesis` as a developer does. It uses network namespaces if the machine allows them, so that a
 * partition really drops packets.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Child } from '../support/child.js';
import { requireBuild } from '../support/dist.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { kindsFor } from './faults.js';
import { LIVE_TIMEOUT_MS, shortRunSeed } from './live-run.js';

const NEMESIS = join(import.meta.dirname, '../../bin/nemesis.mjs');

// The test needs Linux (/proc, network namespaces) to pause processes and cut links.
test(
  'three nodes in raft mode: the client history is linearizable under seeded process and network faults',
  { ...NEEDS_LINUX, timeout: LIVE_TIMEOUT_MS },
  async () => {
    requireBuild();
    const folder = mkdtempSync(join(tmpdir(), 'dcache-nemesis-'));
    const network = hasNamespaces() ? 'namespaces' : 'proxies';
    if (network === 'proxies')
      console.log('no network namespaces for this user on this machine: links have proxies instead');
    const seed = String(shortRunSeed(5, kindsFor('raft')));
    const args = ['--mode', 'raft', '--network', network, '--seed', seed, '--minutes', '0.2'];
    const nemesis = new Child('nemesis', [NEMESIS, ...args, '--output', folder], { cwd: folder });
    const { exitCode } = await nemesis.exited;
    const { output } = nemesis;
    expect(exitCode, output).toBe(0);
    expect(output).toMatch(/raft, 3 nodes, seed \d+: 1 rounds in \d+ s over grpc\n {2}\d{3,} operations checked/);
    expect(output).toMatch(/(killed|paused|stopped|cut).* [1-9]/);
    rmSync(folder, { recursive: true });
  },
);

function hasNamespaces(): boolean {
  try {
    execFileSync('unshare', ['--net', '--map-root-user', 'ip', 'link', 'add', 'probe', 'type', 'bridge'], {
      stdio: 'ignore',
    });
    return true;
  } catch {
    return false;
  }
}
