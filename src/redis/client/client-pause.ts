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

type Mode = 'write' | 'all';

interface Deadline {
  readonly endMs: number;
  /** The end without the margins of pauses that are not confirmed yet. */
  readonly askedMs: number;
}

const NO_DEADLINE: Deadline = { endMs: 0, askedMs: 0 };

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
  mode: Mode | undefined;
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
   * used up much of its duration, it begins again, with a margin for the writes that may have started since. The rest
   * of the margin is then taken back.
   */
  async begin(mode: Mode, durationMs: number): Promise<void> {
    const { registry } = this;
    const leftMs = (field: keyof Deadline): number => (this.deadlines?.[mode][field] ?? Infinity) - Date.now();
    const extend = (marginMs: number): readonly RegistryEntry[] =>
      this.change(mode, ({ endMs, askedMs }) => ({
        endMs: Math.max(endMs, Date.now() + durationMs + marginMs),
        askedMs: Math.max(askedMs, Date.now() + durationMs),
      }));
    const trim = (): readonly RegistryEntry[] => {
      if (this.deadlines === undefined) return [];
      return this.change(mode, ({ endMs, askedMs }) => {
        const trimmedMs = Math.min(endMs, Math.max(askedMs, Date.now() + durationMs));
        return { endMs: trimmedMs, askedMs: trimmedMs };
      });
    };
    let marginMs = 0;
    try {
      for (;;) {
        const startedAtMs = Date.now();
        await registry.cutOff(() => extend(marginMs));
        if (durationMs === 0 || leftMs('endMs') >= MIN_SHARE_LEFT * durationMs) return;
        marginMs = Math.max(2 * marginMs, Date.now() - startedAtMs);
      }
    } finally {
      // This pause may also rest on the margin of another, which must not take it back.
      const restsOnMargin = leftMs('askedMs') < MIN_SHARE_LEFT * durationMs && leftMs('endMs') > 0;
      if (marginMs > 0 || restsOnMargin) await registry.commit(trim);
    }
  }

  /** A pause of all commands is also one of writes. */
  private change(mode: Mode, changed: (deadline: Deadline) => Deadline): readonly RegistryEntry[] {
    const { deadlines = { write: NO_DEADLINE, all: NO_DEADLINE } } = this;
    const write = changed(deadlines.write);
    const all = mode === 'all' ? changed(deadlines.all) : deadlines.all;
    return [[ENTRY, `${write.endMs} ${all.endMs} ${write.askedMs} ${all.askedMs}`]];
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

  /** Undefined after CLIENT UNPAUSE. A registry of an early release has only the first two numbers. */
  private get deadlines(): Readonly<Record<Mode, Deadline>> | undefined {
    const numbers = this.registry.entries.get(ENTRY)?.split(' ').map(Number);
    if (numbers === undefined) return undefined;
    const [writesMs = 0, allMs = 0, askedWritesMs = writesMs, askedAllMs = allMs] = numbers;
    return { write: { endMs: writesMs, askedMs: askedWritesMs }, all: { endMs: allMs, askedMs: askedAllMs } };
  }

  private refresh(): void {
    const [writesMs, allMs] = [this.deadlines?.write.endMs ?? 0, this.deadlines?.all.endMs ?? 0];
    const nowMs = Date.now();
    this.mode = allMs > nowMs ? 'all' : writesMs > nowMs ? 'write' : undefined;
    clearTimeout(this.timer);
    const leftMs = (this.mode === 'all' ? allMs : writesMs) - nowMs;
    if (leftMs > 0) this.timer = setTimeout(() => this.refresh(), Math.min(leftMs, MAX_TIMER_MS)).unref();
    for (const resume of [...this.waiters]) resume();
  }
}
