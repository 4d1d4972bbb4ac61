import { applyRegistryChange, EMPTY_REGISTRY } from '../../src/core/cluster/membership/registry.js';
import { NodeRegistry, type NodeRegistryDeps } from '../../src/service/node-registry.js';

/** Returns the registries of two nodes, which learn of a change one event-loop iteration after their leader. */
export function fakeRegistries(): readonly [NodeRegistry, NodeRegistry] {
  let atLeader = EMPTY_REGISTRY;
  const deps: NodeRegistryDeps = {
    propose(change) {
      atLeader = applyRegistryChange(atLeader, change);
      setImmediate(() => nodes.forEach((node) => node.onApplied(atLeader)));
      return Promise.resolve(atLeader.changeId === change.changeId);
    },
    untilReplicated: () => Promise.resolve(true),
    readRevision: () => Promise.resolve(atLeader.revision),
  };
  const nodes = [new NodeRegistry(deps), new NodeRegistry(deps)] as const;
  return nodes;
}
