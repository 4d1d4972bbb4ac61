/**
 * Restarts nodes on another machine, with or without their disks. Any node may move, so one node or all nodes of a
 * cluster do. The target is a vacated machine, a new one, or that of another node, which takes the first one's machine
 * in exchange. A starting process is given the current addresses of all other nodes; running nodes discover the change
 * themselves.
 */
import type { Prng } from '../../src/base/prng.js';
import type { SimNode } from './node.js';
import type { World } from './world.js';

/** To be called when a process is about to be started on `node`. */
export function maybeMove(world: World, node: SimNode, prng: Prng): void {
  const { machines, parameters, faults, trace, time } = world;
  const { movingPercent } = parameters.addresses;
  if (movingPercent === 0 || !prng.chance(movingPercent, 100)) return;
  const others = world.nodes.filter((other) => other !== node);
  // A joining node contacts only its configured addresses.
  if (!others.every(hasPosition)) return;
  const down = others.filter(({ proc }) => proc === undefined);
  if (down.length > 0 && hasPosition(node) && prng.chance(1, 2)) node.swapMachines(prng.pick(down));
  else node.move(machines.vacant(world.name, prng));
  trace.record(time.nowMs, node.host, 'has moved', node.controlAddress);
  faults.add('node back at another address');
}

function hasPosition({ disk }: SimNode): boolean {
  return disk.identity()?.clusterId !== undefined;
}
