/**
 * Checks Sentinel discovery (docs/internals/raft.md): a version identifies one directory, no node goes back to an older one, the master name stays
 * on a node that is up, and a healed cluster agrees. An operator requests a failover now and then.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Prng } from '../../src/base/prng.js';
import { type Directory, isOlder } from '../../src/core/cluster/discovery/directory.js';
import { type DiscoveryView, resolveMasters } from '../../src/core/cluster/discovery/discovery-view.js';
import type { Coverage } from './coverage.js';
import type { SimProcess } from './sim-process.js';
import type { VirtualTime } from './virtual-time.js';

const LONGEST_PAUSE_MS = 6_000;

export interface DiscoveryCheckerDeps {
  readonly time: VirtualTime;
  readonly prng: Prng;
  readonly reach: Coverage;
  readonly followsLeader: boolean;
  readonly fail: (invariant: string, details: string) => void;
}

interface NodeState {
  readonly proc: SimProcess;
  view?: DiscoveryView;
  /** The last directory that the node had, even if it has expired since. */
  newest?: Directory;
}

export class DiscoveryChecker {
  private readonly deps: DiscoveryCheckerDeps;
  private readonly nodes = new Map<string, NodeState>();
  private readonly directories = new Map<string, Directory>();
  private isStopped = false;

  constructor(deps: DiscoveryCheckerDeps) {
    this.deps = deps;
  }

  startFailovers(): void {
    const { time, prng } = this.deps;
    time.after(prng.between(1, LONGEST_PAUSE_MS), () => {
      if (this.isStopped) return;
      this.requestFailover();
      this.startFailovers();
    });
  }

  stopFailovers(): void {
    this.isStopped = true;
  }

  onProcess(proc: SimProcess): void {
    this.nodes.set(proc.host, { proc });
  }

  onEnded(host: string): void {
    this.nodes.delete(host);
  }

  onView(host: string, view: DiscoveryView): void {
    const node = this.nodes.get(host);
    if (node === undefined) return;
    node.view = view;
    const { directory } = view;
    if (directory === undefined) return;
    if (node.newest !== undefined && isOlder(directory, node.newest)) {
      this.deps.fail('a directory is never replaced by an older one', `${host} goes back to ${versionOf(directory)}`);
    }
    node.newest = directory;
    const known = this.directories.get(versionOf(directory));
    if (known === undefined) this.onNewDirectory(host, directory);
    else if (!isDeepStrictEqual(known, directory)) {
      this.deps.fail('a version identifies one directory', `${host} has another ${versionOf(directory)}`);
    }
  }

  /** Returns undefined once every node counts as up, and all resolve each name to the same running process. */
  divergence(): string | undefined {
    const nodes = [...this.nodes.values()];
    const runIds = nodes.map(({ proc }) => proc.nodeReport.runId);
    const answers = new Set<string>();
    for (const { proc, view } of nodes) {
      const up = view?.directory?.nodes.filter(({ isUp }) => isUp).map(({ runId }) => runId) ?? [];
      if (view === undefined || runIds.some((runId) => !up.includes(runId))) {
        return `the directory of ${proc.host} lacks a running node`;
      }
      const named = resolveMasters(view, proc.host, proc.nodeReport).map((master) => master?.node.runId ?? '');
      if (named.some((runId) => !runIds.includes(runId))) return `${proc.host} names a node that does not run`;
      answers.add(named.join());
    }
    return answers.size > 1 ? 'the nodes name different masters' : undefined;
  }

  /** The leader is the first to see each directory. */
  private onNewDirectory(leader: string, directory: Directory): void {
    const { reach, followsLeader, fail } = this.deps;
    this.directories.set(versionOf(directory), directory);
    const [before] = this.directories.get(versionOf({ ...directory, sequence: directory.sequence - 1 }))?.names ?? [];
    const [after] = directory.names;
    if (before === undefined || after === undefined || before.nodeId === after.nodeId) return;
    const wasUp = directory.nodes.some(({ nodeId, isUp }) => nodeId === before.nodeId && isUp);
    if (after.forcedFrom !== '') reach.count('manual failovers');
    else if (!wasUp) reach.count('masters replaced');
    else if (!followsLeader || after.nodeId !== leader) {
      fail('the master name stays on a node that is up', `it moves from ${before.nodeId} to ${after.nodeId}`);
    }
  }

  private requestFailover(): void {
    if (this.nodes.size === 0) return;
    const { prng } = this.deps;
    const { proc, view } = prng.pick([...this.nodes.values()]);
    const names = view?.directory?.names ?? [];
    const index = prng.below(2);
    const epoch = names[index]?.epoch;
    if (epoch !== undefined) proc.controlThread.post(() => proc.control.requestFailover({ index, epoch }));
  }
}

function versionOf({ term, sequence }: Directory): string {
  return `directory ${term}.${sequence}`;
}
