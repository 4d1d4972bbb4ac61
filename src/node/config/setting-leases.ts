/**
 * Ends the settings of a tool that has died (docs/operations/live-settings.md). Each tool has the registry entry
 * `lease:NAME:HOLDER`, whose value changes with each renewal. The leader releases it once that value has stayed for the
 * lease's duration, by its own monotonic clock. A new leader starts the time again, because no renewal can be committed
 * during an election.
 *
 * Invariant: a setting with leases is on, and goes off with the last of them. One that is on without a lease belongs to
 * an operator, and no tool changes it.
 */
import { randomUUID } from 'node:crypto';
import { errorFields, type Logger } from '../../base/log.js';
import { detach } from '../../base/scheduling/detach.js';
import type { RegistryEntry } from '../../core/cluster/membership/registry.js';
import { IMPORT_HOLDER, LEASE_MS } from '../../service/live-settings.js';
import type { NodeRegistry } from '../../service/node-registry.js';

type Entries = ReadonlyMap<string, string>;

interface LeasePlan {
  /** The new value of the setting, or undefined if it stays. */
  readonly value?: string;
  readonly leases: RegistryEntry[];
}

const keyOf = (name: string, holder = ''): string => `lease:${name}:${holder}`;
const leasesOf = (name: string, entries: Entries): RegistryEntry[] =>
  [...entries].filter(([key]) => key.startsWith(keyOf(name)));

export function isImportLease([key]: RegistryEntry): boolean {
  return key.startsWith(keyOf('pause-expiry', IMPORT_HOLDER));
}

/** Returns what it means to give a setting this text, which is a value, or an action with its holder. */
export function planLeases(name: string, text: string, entries: Entries): LeasePlan {
  const held = leasesOf(name, entries);
  const [, action, holder] = (name in LEASE_MS && /^(lease|renew|release):([\w-]{1,64})$/.exec(text)) || [];
  if (action === undefined) return { value: text, leases: held.map(([key]) => [key, '']) };
  const key = keyOf(name, holder);
  const renewal: RegistryEntry[] = [[key, randomUUID()]];
  if (action === 'lease') {
    const isOn = (entries.get(`config:${name}`) ?? 'no') !== 'no';
    // The lease of a killed import would refuse other clients' writes even after its repetition has finished.
    const replaced = isImportLease([key, '']) ? held.filter((each) => each[0] !== key && isImportLease(each)) : [];
    const ended = replaced.map(([other]): RegistryEntry => [other, '']);
    return isOn ? { leases: held.length > 0 ? [...ended, ...renewal] : [] } : { value: 'yes', leases: renewal };
  }
  if (!entries.has(key)) return { leases: [] };
  return action === 'renew' ? { leases: renewal } : planRelease(name, key, entries);
}

function planRelease(name: string, key: string, entries: Entries): LeasePlan {
  return { leases: [[key, '']], ...(leasesOf(name, entries).length === 1 && { value: '' }) };
}

export class SettingLeases {
  private readonly registry: Pick<NodeRegistry, 'entries' | 'commit'>;
  private readonly logger: Logger;
  private readonly timers = new Map<string, { readonly token: string; readonly timer: NodeJS.Timeout }>();

  constructor(registry: SettingLeases['registry'], logger: Logger) {
    this.registry = registry;
    this.logger = logger;
  }

  /** Call it when the registry or this node's role may have changed, and with false when the node stops. */
  update(isLeader: boolean): void {
    const entries: Entries = isLeader ? this.registry.entries : new Map();
    for (const [key, { token, timer }] of this.timers) {
      if (entries.get(key) === token) continue;
      clearInterval(timer);
      this.timers.delete(key);
    }
    for (const [name, durationMs] of Object.entries(LEASE_MS)) {
      for (const [key, token] of leasesOf(name, entries)) {
        if (this.timers.has(key)) continue;
        this.timers.set(key, { token, timer: setInterval(() => this.expire(name, key, token), durationMs).unref() });
      }
    }
  }

  private expire(name: string, key: string, token: string): void {
    const { registry, logger } = this;
    logger.warn({ setting: name }, 'ending the lease of a setting, because its command no longer renews it');
    detach(
      registry.commit(() => {
        if (registry.entries.get(key) !== token) return [];
        const { value, leases } = planRelease(name, key, registry.entries);
        return value === undefined ? leases : [[`config:${name}`, value], ...leases];
      }),
      (error: unknown) => logger.warn(errorFields(error), 'the lease could not be ended; trying again later'),
    );
  }
}
