/**
 * `npm run bench -- large-node` times the event-loop iterations of nodes with the metadata of large ones. Three nodes
 * with segments of 4 KiB share this process, so a garbage collection covers the heaps of all three.
 *
 *   --gib=1,10      the modelled sizes of a node; 10 takes several minutes, and a sixteenth as much memory
 *   --groups=12     the default of three nodes
 */
import { LargeNodeModel } from '../actors/ecc/large-node-model.js';
import { MACHINE_LINE, parseFlags, positive } from './shared/command-line.js';

const SEGMENTS_PER_GIB = 4_096;

const flags = parseFlags({ gib: '1,10', groups: '12' });
const groups = positive('groups', flags.groups);

console.log(
  '| Modelled GiB per node | Event | Longest iteration, ms | All iterations, ms |\n| --- | --- | --- | --- |',
);
for (const gib of flags.gib.split(',').map((text) => positive('gib', text))) {
  const model = await LargeNodeModel.filled(Math.ceil((gib * SEGMENTS_PER_GIB) / groups), groups);
  for (const [name, event] of model.events()) {
    globalThis.gc?.();
    const { largest, total } = await model.costOf(event, () => performance.now());
    console.log(`| ${gib} | ${name} | ${largest.toFixed(1)} | ${total.toFixed(0)} |`);
  }
}
console.log(MACHINE_LINE);
