/**
 * Ends the settings of a tool that has died. A leased setting has the registry entry `lease:NAME`, whose value changes
 * with each renewal. The leader resets the setting once that value has stayed for the lease's duration, by its own
 * monotonic clock. A new leader starts the time again, because no renewal can be committed during an election.
 */
import { randomUUID } from 'node:crypto';
import { errorFields, type Logger } from '../../base/log.js';
import type { RegistryEntry } from '../../core/cluster/membership/registry.js';
import { LEASE_MS } from '../../service/live-settings.js';
import type { NodeRegistry } from '../../service/node-registry.js';

export const LEASE_PREFIX = 'lease:';

/** Returns the entry that begins, renews or ends the lease when a setting is given this value. */
export function leaseEntry(name: string, text: string): RegistryEntry {
  return [LEASE_PREFIX + name, text === 'lease' || text === 'renew' ? randomUUID() : ''];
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
    for (const [name, durationMs] of Object.entries(LEASE_MS)) {
      const token = isLeader ? this.registry.entries.get(LEASE_PREFIX + name) : undefined;
      if (token === this.timers.get(name)?.token) continue;
      clearInterval(this.timers.get(name)?.timer);
      if (token === undefined) this.timers.delete(name);
      else this.timers.set(name, { token, timer: setInterval(() => this.expire(name, token), durationMs).unref() });
    }
  }

  private expire(name: string, token: string): void {
    const { registry, logger } = this;
    logger.warn({ setting: name }, 'resetting a setting, because the command that set it no longer renews its lease');
    registry
      .commit(() =>
        registry.entries.get(LEASE_PREFIX + name) === token ? [[`config:${name}`, ''], leaseEntry(name, '')] : [],
      )
      .catch((error: unknown) => logger.warn(errorFields(error), 'the setting could not be reset; trying again later'));
  }
}
