import { DcacheError } from '../../base/errors.js';

/**
 * Binds a client or a forwarding node to one cluster: the first that responded to it. An address may later belong to
 * another cluster, and neither end of a session may mistake that one for the original.
 */
export interface ClusterPin {
  /** The cluster id, which is empty until it is known. */
  readonly id: string;
  /**
   * Returns whether requests may be sent to a node of that cluster.
   * @param clusterId Empty if the node does not report it, as in release 0.1.
   */
  accepts(clusterId: string): boolean;
}

export class FirstClusterPin implements ClusterPin {
  id = '';

  accepts(clusterId: string): boolean {
    if (this.id === '') this.id = clusterId;
    return clusterId === '' || clusterId === this.id;
  }
}

/** Creates the bond of a node, which knows its cluster id independently. */
export function pinTo(clusterId: () => string): ClusterPin {
  return {
    get id() {
      return clusterId();
    },
    accepts: (other) => other === '' || clusterId() === '' || other === clusterId(),
  };
}

export class ForeignAddress extends DcacheError {
  constructor(address: string, clusterId: string) {
    super('UNREACHABLE', `${address} does not belong to cluster ${clusterId}, to which this client first connected`);
  }
}
