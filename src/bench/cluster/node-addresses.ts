/** Where a node that a benchmark starts listens. */
export interface NodeAddresses {
  readonly nodeId: string;
  /** Where it listens. */
  readonly host: string;
  /** By which others reach it: the same, or its proxy's. */
  readonly advertisedHost: string;
  readonly clientPort: number;
  readonly controlPort: number;
  readonly dataPort: number;
  /** Clients alone use these two, so that nothing lies in front of them. */
  readonly redisPort: number;
  readonly redisClusterPort: number;
}
