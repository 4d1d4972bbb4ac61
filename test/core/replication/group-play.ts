/** Performs complete runs of a `GroupSimulation`, repeating interleavings with faults, a quiet period and checks. */
import { GroupSimulation } from './group-world.js';

const ROUNDS = 3;
const STEPS = 3_000;

/** Throws if data is lost, if members differ, or if the group does not become idle. */
export function simulateGroup(seed: number, k: number, m: number): GroupSimulation {
  const world = new GroupSimulation(seed, k, m);
  world.settle();
  for (let round = 0; round < ROUNDS; round++) {
    for (let i = 0; i < STEPS; i++) world.step(true);
    world.settle();
    world.check();
  }
  return world;
}
