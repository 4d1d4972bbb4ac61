/** Redirects a Redis Cluster client whose request belongs to another node. */
import { slotOf } from '../../base/slots.js';
import { ownerOf, type SlotOwners } from '../client/slot-owners.js';
import type { Command } from '../definition/command.js';
import { extractKeys } from '../spec/key-arguments.js';

/**
 * Returns the MOVED error that names the right node. Returns undefined if this node is the owner, if the owner is about
 * to change, or if the keys span several slots: such commands are served, since clients that care split them themselves.
 */
export function redirection(owners: SlotOwners, command: Command, args: readonly Buffer[]): string | undefined {
  // Most requests are at the right node, which their first key shows.
  const first = command.keys[0] === 1 ? args[0] : undefined;
  if (first !== undefined && ownerOf(owners, slotOf(first)) === owners.self) return undefined;
  const [key, ...others] = extractKeys(command, args);
  if (key === undefined) return undefined;
  const slot = slotOf(key);
  const { switchingSlots } = owners;
  if (switchingSlots !== undefined && switchingSlots.first <= slot && slot <= switchingSlots.last) return undefined;
  const owner = ownerOf(owners, slot);
  if (owner.id === owners.self.id || others.some((other) => slotOf(other) !== slot)) return undefined;
  return `MOVED ${slot} ${owner.host}:${owner.port}`;
}
