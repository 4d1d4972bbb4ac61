/**
 * The cluster that a client or a forwarding node belongs to: the first that has answered it. An address may belong to another cluster by
 * now, and neither end of a session is to take that one for it.
 */
export interface ClusterBond {
  /** Empty until it is known. */
  readonly id: string;
  /** Whether a node of that cluster may be asked. @param clusterId empty: it does not say, as nodes of release 0.1 */
  accepts(clusterId: string): boolean;
}

export class FirstCluster implements ClusterBond {
  id = '';

  accepts(clusterId: string): boolean {
    if (this.id === '') this.id = clusterId;
    return clusterId === '' || clusterId === this.id;
  }
}

/** Of a node, which knows its cluster from elsewhere. */
export function bondTo(clusterId: () => string): ClusterBond {
  return {
    get id() {
      return clusterId();
    },
    accepts: (other) => other === '' || clusterId() === '' || other === clusterId(),
  };
}
