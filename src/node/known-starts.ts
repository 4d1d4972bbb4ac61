/**
 * The commands that start the other nodes again, as those have said. They are needed when a node is dead and cannot be asked, so each node asks
 * all others as soon as they are there, and keeps the answers in its data folder: after a power cut the first node that is back knows them.
 */
import { readFileSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorFields, type Logger } from '../base/log.js';
import type { Member } from '../cluster/membership/members.js';
import type { ClusterView } from '../cluster/view.js';
import type { NodeReport } from '../reports/cluster-report.js';

const FILE = 'start-commands.json';
const LOOK_MS = 2_000;

export class KnownStarts {
  /** Resolves when everything heard so far has been written. It never rejects. */
  saved = Promise.resolve();
  private readonly path: string;
  private readonly logger: Logger;
  private readonly commands: Map<string, string>;
  /** Nodes that have been asked since they were last missed. */
  private readonly asked = new Set<string>();
  private view: ClusterView | undefined;
  private timer: NodeJS.Timeout | undefined;

  /** @param folder of the data of this node */
  constructor(folder: string, logger: Logger) {
    this.path = join(folder, FILE);
    this.logger = logger;
    this.commands = new Map(Object.entries(readCommands(this.path)));
  }

  /** Empty where it has not said any. */
  commandOf(nodeId: string): string {
    return this.commands.get(nodeId) ?? '';
  }

  hear({ nodeId, startCommand }: Pick<NodeReport, 'nodeId' | 'startCommand'>): void {
    this.asked.add(nodeId);
    if (startCommand === '' || startCommand === this.commands.get(nodeId)) return;
    this.commands.set(nodeId, startCommand);
    this.saved = this.saved.then(() => this.save());
  }

  /** The main thread must not block on a disk that hangs. */
  private async save(): Promise<void> {
    try {
      await writeFile(`${this.path}.new`, `${JSON.stringify(Object.fromEntries(this.commands), null, 2)}\n`);
      await rename(`${this.path}.new`, this.path);
    } catch (error) {
      this.logger.warn(
        errorFields(error),
        'the start commands of other nodes could not be saved, and will be lost when this node stops',
      );
    }
  }

  /** A node that is missed may come back with other flags. */
  onView(view: ClusterView): void {
    this.view = view;
    for (const nodeId of view.missing) this.asked.delete(nodeId);
  }

  /** @param ask a node for its report, which is then heard; one that does not answer is asked again */
  start(ask: (member: Member) => Promise<unknown>): void {
    this.timer = setInterval(() => {
      const { view, asked } = this;
      const isDue = ({ nodeId }: Member): boolean =>
        nodeId !== view?.nodeId && view?.missing.includes(nodeId) === false && !asked.has(nodeId);
      for (const member of view?.members.filter(isDue) ?? []) void ask(member);
    }, LOOK_MS).unref();
  }

  stop(): void {
    clearInterval(this.timer);
  }
}

/** None where there is no such file, or one that was spoilt: the others are asked anyway. */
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
