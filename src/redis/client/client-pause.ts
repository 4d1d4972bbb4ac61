/**
 * Holds back Redis commands during CLIENT PAUSE. The plain port presents one server, so a pause applies to all nodes. It
 * is an entry of the registry, which holds when the pause of writes ends and when that of all commands does.
 */
import type { RegistryEntry } from '../../core/cluster/membership/registry.js';
import type { NodeRegistry } from '../../service/node-registry.js';
import type { CommandSpec } from '../spec/command-spec.js';

const ENTRY = 'client-pause';
/** A pause outlives restarts, so an administrator must always be able to log in and end it. */
const NEVER_PAUSED = new Set(['client', 'auth', 'hello', 'quit']);
const MAY_WRITE = new Set(['eval', 'evalsha', 'fcall', 'publish', 'spublish', 'pfcount']);
const WRITES_LIBRARIES = /^(?:load|delete|flush|restore)$/i;
/** The share of a pause that is left when it is confirmed. */
const MIN_SHARE_LEFT = 0.9;
const MAX_TIMER_MS = 2 ** 31 - 1;

interface Call {
  readonly command: CommandSpec;
  readonly args: readonly Buffer[];
}

export function mayWrite({ command: { name, flags }, args }: Call): boolean {
  return (
    flags.includes('write') || MAY_WRITE.has(name) || (name === 'function' && WRITES_LIBRARIES.test(String(args[0])))
  );
}

export class ClientPause {
  /** The commands that are paused now. Callers only read it. */
  mode: 'write' | 'all' | undefined;
  private readonly registry: NodeRegistry;
  private timer: NodeJS.Timeout | undefined;
  private readonly waiters = new Set<() => void>();

  constructor(registry: NodeRegistry) {
    this.registry = registry;
    registry.subscribe(() => this.refresh());
    this.refresh();
  }

  /**
   * A pause in effect is never shortened or weakened. It resolves once the writes in flight have ended. If they have
   * used up much of its duration, it begins again, with a margin for the writes that may have started since.
   */
  async begin(mode: 'write' | 'all', durationMs: number): Promise<void> {
    const { registry } = this;
    const lasting = (ms: number): readonly RegistryEntry[] => {
      const [writesMs = 0, allMs = 0] = this.deadlines;
      const endMs = Date.now() + ms;
      return [[ENTRY, `${Math.max(writesMs, endMs)} ${mode === 'all' ? Math.max(allMs, endMs) : allMs}`]];
    };
    for (let marginMs = 0; ;) {
      const startedAtMs = Date.now();
      await registry.cutOff(() => lasting(durationMs + marginMs));
      const endMs = this.deadlines[mode === 'all' ? 1 : 0];
      // There is no deadline after CLIENT UNPAUSE.
      if (endMs === undefined || durationMs === 0 || endMs - Date.now() >= MIN_SHARE_LEFT * durationMs) return;
      marginMs = Math.max(2 * marginMs, Date.now() - startedAtMs);
    }
  }

  unpause(): Promise<void> {
    return this.registry.update(() => [[ENTRY, '']]);
  }

  /** @param queued The commands of the connection's open transaction, which wait together at its EXEC. */
  holds<C extends Call>(call: C, queued: readonly C[] | undefined, isReadOnlyScript: (call: C) => boolean): boolean {
    const { mode } = this;
    const { name } = call.command;
    if (mode === undefined || NEVER_PAUSED.has(name)) return false;
    const writes = (each: C): boolean => mayWrite(each) && !isReadOnlyScript(each);
    return mode === 'all' || (queued === undefined ? writes(call) : name === 'exec' && queued.some(writes));
  }

  /** Calls `listener` once: when the mode may have changed, or when the returned function is called. */
  onceChanged(listener: () => void): () => void {
    const resume = (): void => {
      if (this.waiters.delete(resume)) listener();
    };
    this.waiters.add(resume);
    return resume;
  }

  private get deadlines(): readonly number[] {
    return this.registry.entries.get(ENTRY)?.split(' ').map(Number) ?? [];
  }

  private refresh(): void {
    const [writesMs = 0, allMs = 0] = this.deadlines;
    const nowMs = Date.now();
    this.mode = allMs > nowMs ? 'all' : writesMs > nowMs ? 'write' : undefined;
    clearTimeout(this.timer);
    const leftMs = (this.mode === 'all' ? allMs : writesMs) - nowMs;
    if (leftMs > 0) this.timer = setTimeout(() => this.refresh(), Math.min(leftMs, MAX_TIMER_MS)).unref();
    for (const resume of [...this.waiters]) resume();
  }
}
