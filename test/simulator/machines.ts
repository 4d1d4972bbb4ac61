/**
 * Tracks the machines of a run and their addresses, which all its clusters share. A node runs on one machine. After it
 * moves away, a node of another cluster may take the machine while peers still connect to that address.
 */
import { assert } from '../../src/base/assert.js';
import type { Prng } from '../../src/base/prng.js';
import { MAX_DEFAULT_NODES, defaultNode, type DefaultNode } from '../../src/core/cluster/default-layout.js';
import type { SimDataLinks } from './ecc/data-links.js';
import type { SimNode } from './node.js';

export interface Machine {
  readonly addresses: DefaultNode;
  /** The node that is assigned to the machine, whether or not it runs. */
  node: SimNode | undefined;
  /** The cluster of the last node on it. */
  cluster: string | undefined;
}

export class Machines {
  /** The listeners by data address. */
  readonly dataLinks = new Map<string, SimDataLinks>();
  private readonly all: readonly Machine[];
  private readonly byAddress = new Map<string, Machine>();

  constructor() {
    this.all = Array.from({ length: MAX_DEFAULT_NODES }, (_, i) => ({
      addresses: defaultNode(i + 1),
      node: undefined,
      cluster: undefined,
    }));
    for (const machine of this.all) {
      const { clientListen, controlListen, dataListen } = machine.addresses;
      for (const address of [clientListen, controlListen, dataListen]) this.byAddress.set(address, machine);
    }
  }

  nodeAt(address: string): SimNode | undefined {
    return this.byAddress.get(address)?.node;
  }

  /** Returns a machine that has never been used. */
  unused(): Machine {
    const machine = this.all.find(({ cluster }) => cluster === undefined);
    assert(machine !== undefined, 'there are more machines than a run needs');
    return machine;
  }

  /** Returns a vacated machine if there is one, preferably from a cluster other than `cluster`. */
  vacant(cluster: string, prng: Prng): Machine {
    const left = this.all.filter((machine) => machine.node === undefined && machine.cluster !== undefined);
    const foreign = left.filter((machine) => machine.cluster !== cluster);
    return prng.pick(foreign.length > 0 ? foreign : [...left, this.unused()]);
  }

  /** Returns whether a cluster other than `cluster` has vacated a machine. */
  hasForeignVacancy(cluster: string): boolean {
    return this.all.some((machine) => machine.node === undefined && (machine.cluster ?? cluster) !== cluster);
  }
}
