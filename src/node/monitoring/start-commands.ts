/**
 * Stores the start commands that the other nodes report for themselves. They are needed when a node is dead and cannot
 * be asked, so each node fetches them as soon as its peers are up and keeps them in its data directory. After a power
 * failure, the first node to return therefore knows them.
 */
import { readFileSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorFields, type Logger } from '../../base/log.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import type { Member } from '../../core/cluster/membership/members.js';
import type { ClusterView } from '../../core/cluster/view.js';
import type { NodeReport } from '../../service/reports/cluster-report.js';

const FILE = 'start-commands.json';
const CHECK_INTERVAL_MS = 2_000;
/** Each query opens a gRPC channel, and all nodes ask at once when a cluster starts or a zone returns. */
const QUERIES_PER_CHECK = 4;

export class StartCommands {
  /** Resolves when all commands received so far have been written. Never rejects. */
  saved = Promise.resolve();
  private readonly path: string;
  private readonly logger: Logger;
  private readonly commands: Map<string, string>;
  /** The nodes that have been queried since they were last seen down. */
  private readonly queried = new Set<string>();
  private lastAsked: string | undefined;
  private view: ClusterView | undefined;
  private timer: NodeJS.Timeout | undefined;

  /** @param folder This node's data directory. */
  constructor(folder: string, logger: Logger) {
    this.path = join(folder, FILE);
    this.logger = logger;
    this.commands = new Map(Object.entries(readCommands(this.path)));
  }

  /** Returns a node's start command, or an empty string if it has not reported one. */
  commandOf(nodeId: string): string {
    return this.commands.get(nodeId) ?? '';
  }

  record({ nodeId, startCommand }: Pick<NodeReport, 'nodeId' | 'startCommand'>): void {
    this.queried.add(nodeId);
    if (startCommand === '' || startCommand === this.commands.get(nodeId)) return;
    this.commands.set(nodeId, startCommand);
    this.saved = this.saved.then(() => this.save());
  }

  /** The main thread must not block on a disk that hangs. */
  private async save(): Promise<void> {
    try {
      await writeFile(`${this.path}.new`, `${JSON.stringify(Object.fromEntries(this.commands), null, 2)}\n`, {
        mode: 0o600,
      });
      await rename(`${this.path}.new`, this.path);
    } catch (error) {
      this.logger.warn(
        errorFields(error),
        'the start commands of other nodes could not be saved, and will be lost when this node stops',
      );
    }
  }

  /** Marks missing nodes to be queried again, since they may return with other flags. */
  onView(view: ClusterView): void {
    this.view = view;
    for (const nodeId of view.missing) this.queried.delete(nodeId);
  }

  /**
   * @param ask Requests a node's report, which is then passed to `record`. A node that does not respond is asked again.
   */
  start(ask: (member: Member) => Promise<unknown>): void {
    this.timer = setInterval(() => {
      const { view, queried } = this;
      const isDue = ({ nodeId }: Member): boolean =>
        nodeId !== view?.nodeId && view?.missing.includes(nodeId) === false && !queried.has(nodeId);
      const members = view?.members ?? [];
      // The nodes take turns, from this node's successor on, so that they are not all asked by everyone at once.
      const start = members.findIndex(({ nodeId }) => nodeId === (this.lastAsked ?? view?.nodeId)) + 1;
      const due = [...members.slice(start), ...members.slice(0, start)].filter(isDue);
      for (const member of due.slice(0, QUERIES_PER_CHECK)) {
        this.lastAsked = member.nodeId;
        detach(ask(member), rethrow);
      }
    }, CHECK_INTERVAL_MS).unref();
  }

  stop(): void {
    clearInterval(this.timer);
  }
}

/** Reads the stored commands. A missing or corrupt file yields none, since the other nodes are queried anyway. */
function readCommands(path: string): Readonly<Record<string, string>> {
  try {
    const read: unknown = JSON.parse(readFileSync(path, 'utf8'));
    const entries = Object.entries(read ?? {}).filter(
      (entry): entry is [string, string] => typeof entry[1] === 'string',
    );
    return Object.fromEntries(entries);
  } catch {
    return {};
  }
}
