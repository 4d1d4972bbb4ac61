/** Provides the live settings of a lone raft-mode node, whose changes commit immediately. */
import { applyRegistryChange, EMPTY_REGISTRY } from '../../src/core/cluster/membership/registry.js';
import { resolveConfig } from '../../src/node/config/config.js';
import { NodeSettings } from '../../src/node/config/node-settings.js';

export function fakeSettings(config = resolveConfig({ mode: 'raft' }, 1)): NodeSettings {
  let registry = EMPTY_REGISTRY;
  const settings: NodeSettings = new NodeSettings(config, (plan) => {
    registry = applyRegistryChange(registry, { ...registry, entries: plan(new Map(registry.entries)) });
    return Promise.resolve(settings.onRegistry(registry.entries));
  });
  return settings;
}
