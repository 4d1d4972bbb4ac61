/** The listen addresses of a node that a benchmark starts. */
export interface NodeAddresses {
  readonly nodeId: string;
  /** The host on which the node listens. */
  readonly host: string;
  /** The host at which others reach the node: `host`, or that of its proxy. */
  readonly advertisedHost: string;
  readonly clientPort: number;
  readonly controlPort: number;
  readonly dataPort: number;
  /** Only clients use the two Redis ports, so they are not proxied. */
  readonly redisPort: number;
  readonly redisClusterPort: number;
}
