/** Keeps a node's slot history in its data directory, because a client's scan may outlast a restart (I76 d). */
import { readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorFields, type Logger } from '../../base/log.js';
import { ALL_SLOTS } from '../../base/slots.js';
import { syncDir } from '../../platform/disk/folders.js';
import { SlotHistory } from '../../redis/client/slot-history.js';

const FILE = 'slot-history';
/** A line has a range, and the Unix time in ms at which the node gave it up, unless it still holds it. */
const LINE = /^(\d+)-(\d+)(?: (\d+))?$/;

export class SlotHistoryFile {
  readonly history = new SlotHistory(() => this.onChanged());
  /** Resolves once all changes are on disk, or their failure has been logged. */
  saved = Promise.resolve();
  private readonly folder: string;
  private readonly logger: Logger;
  private isSaveQueued = false;

  constructor(folder: string, logger: Logger) {
    this.folder = folder;
    this.logger = logger;
  }

  /** What the last process held when it ended counts as held until now. An unreadable file stands for all slots. */
  async load(): Promise<void> {
    const text = await readFile(join(this.folder, FILE), 'latin1').catch((error: NodeJS.ErrnoException) =>
      error.code === 'ENOENT' ? '' : 'unreadable',
    );
    for (const line of text.split('\n').filter((each) => each !== '')) {
      const [, first, last, untilMs = Infinity] = LINE.exec(line) ?? [];
      const range = first === undefined ? ALL_SLOTS : { first: Number(first), last: Number(last) };
      this.history.note([range], performance.now() - Math.max(0, Date.now() - Number(untilMs)));
    }
  }

  private onChanged(): void {
    if (this.isSaveQueued) return;
    this.isSaveQueued = true;
    this.saved = this.saved.then(() => this.save());
  }

  private async save(): Promise<void> {
    this.isSaveQueued = false;
    const offsetMs = Date.now() - performance.now();
    const lines = this.history.all.map(({ range: { first, last }, untilMs }) =>
      untilMs === Infinity ? `${first}-${last}\n` : `${first}-${last} ${Math.ceil(untilMs + offsetMs)}\n`,
    );
    const path = join(this.folder, FILE);
    try {
      await writeFile(`${path}.new`, lines.join(''), { mode: 0o600, flush: true });
      await rename(`${path}.new`, path);
      await syncDir(this.folder);
    } catch (error) {
      this.logger.warn(
        errorFields(error),
        `${FILE} could not be written: a scan that outlasts a restart may miss keys`,
      );
    }
  }
}
