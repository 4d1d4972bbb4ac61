/**
 * Simulates machines on one network, 10.0.0.0/24. Each has its own network and mount namespace, so a recipe can use
 * its printed addresses and install files in system directories without changing the host.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { ROOT } from '../docs/pages.js';
import { Child } from '../support/child.js';
import { until } from '../support/until.js';

const PROBE = 'ip link add lan type bridge; ip link add type veth; hash nsenter curl openssl redis-cli';
export const CAN_SIMULATE =
  spawnSync('unshare', ['--map-root-user', '--net', '--mount', 'bash', '-ec', PROBE]).status === 0;

const KEEP_NAMESPACES = 'echo ready; exec tail -f /dev/null';

/** Replaces system directories with private ones, which link to those entries of the host that no recipe writes. */
const PRIVATE_DIRECTORIES = `
  shopt -s nullglob
  for directory in /etc /run /usr/local/bin /var/lib; do
    mkdir -p "host$directory" ".$directory"
    mount -n --rbind $directory "host$directory"
    entries=("$PWD/host$directory"/*)
    [ \${#entries[@]} = 0 ] || ln -s "\${entries[@]}" ".$directory"
    rm -f ".$directory"/{dcache*,systemd,credentials,hosts}
    mount -n --bind ".$directory" $directory
  done
  echo 127.0.0.1 localhost > /etc/hosts`;

type Environment = Readonly<Record<string, string>>;

export interface Machine {
  readonly address: string;
  /** The working directory. It holds `dcache`, and is on the PATH. */
  readonly home: string;
  /** Starts a shell script, which stops at its first error. */
  start(script: string, env?: Environment): Child;
  /** Runs a script that must succeed, and returns its stdout. */
  run(script: string, env?: Environment): Promise<string>;
}

export class Network {
  private readonly folder = mkdtempSync(join(tmpdir(), 'dcache-machines-'));
  private readonly bridge = new Child(
    'the bridge',
    ['--map-root-user', '--net', 'sh', '-ec', `ip link add lan up type bridge; ${KEEP_NAMESPACES}`],
    { cwd: this.folder, program: 'unshare' },
  );
  private readonly children = [this.bridge];

  async addMachine(number: number): Promise<Machine> {
    const address = `10.0.0.${number}`;
    const home = join(this.folder, address);
    mkdirSync(home);
    const program = `#!/bin/sh\nexec '${process.execPath}' '${join(ROOT, 'bin/dcache')}' "$@"\n`;
    writeFileSync(join(home, 'dcache'), program, { mode: 0o755 });
    await this.bridge.waitForOutput('ready');
    const boot = `
      ip link add eth0 type veth peer name port${number} netns ${this.bridge.pid}
      nsenter --target ${this.bridge.pid} --net ip link set port${number} master lan up
      ip address add ${address}/24 dev eth0; ip link set eth0 up; ip link set lo up
      ${PRIVATE_DIRECTORIES}
      ${KEEP_NAMESPACES}`;
    const holder = this.enter(this.bridge, home, ['unshare', '--net', '--mount', 'bash', '-ec', boot]);
    await holder.waitForOutput('ready');
    // A script has its own PID namespace, so killing it ends all its processes.
    const shell = ['--mount', '--wd', 'unshare', '--pid', '--kill-child', '--mount-proc', 'sh', '-ec'];
    const start: Machine['start'] = (script, env) => this.enter(holder, home, [...shell, script], env);
    const run: Machine['run'] = async (script, env) => {
      const child = start(script, env);
      expect((await child.exited).exitCode, `${script}\n${child.tail}`).toBe(0);
      return child.stdout;
    };
    return { address, home, start, run };
  }

  async close(): Promise<void> {
    await Promise.all(this.children.map((child) => child.kill()));
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
  }

  private enter(holder: Child, home: string, args: readonly string[], env: Environment = {}): Child {
    const child = new Child(home, ['--target', `${holder.pid}`, '--user', '--preserve-credentials', '--net', ...args], {
      cwd: home,
      program: 'nsenter',
      env: { HOME: home, PATH: `${home}:${process.env.PATH}`, no_proxy: '*', ...env },
    });
    this.children.push(child);
    return child;
  }
}

/** Waits until the nodes at 10.0.0.1, 10.0.0.2, ... are ready, and fails as soon as one exits. */
export async function untilReady(client: Machine, nodes: readonly Child[], scheme = 'http'): Promise<void> {
  await until('all nodes are ready', async () => {
    for (const node of nodes) expect(node.running, node.tail).toBe(true);
    const probe = client.start(`curl -fsk --fail-early -m 5 '${scheme}://10.0.0.[1-${nodes.length}]:7401/readyz'`);
    return (await probe.exited).exitCode === 0;
  });
}
