/** Runs clusters in which each node can be set to run an earlier release or this build. */
import { join } from 'node:path';
import { prepareRelease } from '../../bin/tooling/releases.mjs';
import type { DcacheClient } from '../../src/client/client.js';
import { NEWEST_CLUSTER_VERSION } from '../../src/core/cluster/cluster-version.js';
import { Scenario } from '../process/harness.js';
import type { Child, ChildOptions } from '../support/child.js';
import { DCACHE, type ClusterShape, type NodeFlags } from '../support/process-cluster.js';
import { type Release, SUPPORTED_RELEASES } from './releases.js';

export type Program = 'this build' | 'old release';

export const RAFT_OF_THREE: ClusterShape = { mode: 'raft', nodes: 3 };
export const ECC_OF_THREE: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };

export class ReleaseScenario extends Scenario {
  readonly oldProgram: string;
  /** Nodes that run this build from their next start on. */
  private readonly upgraded = new Set<string>();
  /** Which program `cli` runs. */
  commandsOf: Program = 'this build';

  constructor(oldProgram: string, shape: ClusterShape) {
    super(shape);
    this.oldProgram = oldProgram;
    this.programOf = (id) => (this.upgraded.has(id) ? DCACHE : this.oldProgram);
  }

  protected override runsInProcess(args: readonly string[]): boolean {
    return this.commandsOf === 'this build' && super.runsInProcess(args);
  }

  override spawn(
    name: string,
    args: readonly string[],
    options: Partial<ChildOptions> = {},
    program = this.commandsOf === 'this build' ? DCACHE : this.oldProgram,
  ): Child {
    return super.spawn(name, args, options, program);
  }

  /** Creates a client with the library of the earlier release. It is closed at the end of the scenario. */
  async oldClient(timeoutMs = 10_000): Promise<DcacheClient> {
    const library = (await import(join(this.oldProgram, '../../dist/index.js'))) as {
      DcacheClient: typeof DcacheClient;
    };
    const client = new library.DcacheClient({ endpoints: this.endpoints, timeoutMs });
    this.clients.push(client);
    return client;
  }

  /** From its next start on the node runs this build, as the commands then do, or the earlier release again. */
  choose(id: string, program: Program): void {
    if (program === 'old release') return void this.upgraded.delete(id);
    this.upgraded.add(id);
    this.commandsOf = program;
  }

  /** Waits for what an operator waits for before the next node is stopped: /readyz answers with 200. */
  async untilReady(...ids: string[]): Promise<void> {
    for (const id of ids) {
      await this.until(`${id} is ready`, async () => {
        const answer = await fetch(`http://${this.planOf(id).http}/readyz`).catch(() => undefined);
        return answer?.status === 200;
      });
    }
  }

  /**
   * Waits for readiness while nodes run an earlier release, whose /readyz may check less. The command checks all nodes.
   */
  async untilFullyRedundant(): Promise<void> {
    const { exitCode, stdout, stderr } = await this.cli(['cluster', 'recover', '--wait', '3m']);
    if (exitCode !== 0) throw new Error(`the cluster is not fully redundant again: ${stdout}${stderr}`);
  }

  /** Starts this build on the data directories of all founders, and waits until they use the newest formats. */
  async startAllUpgraded(flags: NodeFlags = {}): Promise<void> {
    for (const id of this.founders) this.choose(id, 'this build');
    await Promise.all(this.founders.map((id) => this.start(id, flags)));
    for (const id of this.founders) {
      await this.until(`${id} has the newest cluster version`, async () => {
        return (await this.status(id))?.clusterVersion === NEWEST_CLUSTER_VERSION;
      });
    }
    await this.untilReady(...this.founders);
  }

  /** Stops all nodes of the earlier release with its own command, and starts this build on their directories. */
  async upgradeAfterStop(): Promise<void> {
    this.commandsOf = 'old release';
    const { exitCode, stderr } = await this.cli(['cluster', 'stop']);
    if (exitCode !== 0) throw new Error(`the cluster did not stop: ${stderr}`);
    await Promise.all(this.founders.map((id) => this.node(id).exited));
    await this.startAllUpgraded();
  }

  async killAll(): Promise<void> {
    await Promise.all(this.founders.map((id) => this.node(id).kill()));
  }

  /**
   * Replaces a node as an operator does: stops it gracefully, and starts another program on its data directory and
   * addresses.
   */
  async replace(id: string, program: Program): Promise<void> {
    const node = this.node(id);
    node.signal('SIGTERM');
    await node.exited;
    this.choose(id, program);
    await this.start(id);
  }
}

type Play = (scenario: ReleaseScenario) => Promise<void>;

/** Installs the release if necessary, runs a scenario, and stops all its processes whatever the outcome. */
export async function withRelease(old: Release, shape: ClusterShape, play: Play): Promise<void> {
  await prepareRelease(old);
  const scenario = new ReleaseScenario(join(old.folder, 'bin/dcache'), shape);
  // The commands of this build refuse a cluster below the minimum version.
  if (!SUPPORTED_RELEASES.includes(old)) scenario.commandsOf = 'old release';
  await run(scenario, play);
}

/** Runs a scenario that starts no program of an earlier release. */
export function withThisBuild(shape: ClusterShape, play: Play): Promise<void> {
  return run(new ReleaseScenario(DCACHE, shape), play);
}

async function run(scenario: ReleaseScenario, play: Play): Promise<void> {
  try {
    await play(scenario);
  } finally {
    await scenario.close();
  }
}
