/**
 * Applies the one rule for all ports: beyond loopback, a port serves only those who have authenticated, unless the node
 * has `--insecure`. TLS alone changes nothing, since it does not say who a client is.
 *
 * A port for clients marks its connections, and service/access.ts then refuses their anonymous requests. A port that
 * nodes use cannot work without serving them, so the node does not start unless they authenticate each other.
 */
import { isLoopback, parseAddress } from '../base/address.js';
import { DcacheError } from '../base/errors.js';
import { protectsNodes } from '../net/security/node-security.js';
import type { PortGuard } from '../net/security/port-guard.js';
import type { NodeConfig } from './config/config.js';

/** Returns whether the port at this listen address serves only those who have authenticated. */
export function requiresAuth({ isInsecure }: Pick<NodeConfig, 'isInsecure'>, listen: string): boolean {
  return !isInsecure && !isLoopback(parseAddress(listen)?.host ?? '');
}

/** Adds the rule to the guard of a port for clients. */
export function withAuthRule(config: Pick<NodeConfig, 'isInsecure'>, listen: string, guard: PortGuard): PortGuard {
  if (!requiresAuth(config, listen)) return guard;
  return {
    watch: (onConnection) =>
      guard.watch((socket, identity) => onConnection(socket, { ...identity, requiresAuth: true })),
  };
}

/** Throws CONFIG_INVALID if anyone on the network could act as a node. */
export function checkNodePorts(config: NodeConfig): void {
  if (protectsNodes(config.security)) return;
  const ports = {
    listen: config.clientListen,
    'control-listen': config.controlListen,
    'data-listen': config.ecc?.dataListen,
  };
  const open = Object.entries(ports).flatMap(([flag, listen]) =>
    listen !== undefined && requiresAuth(config, listen) ? `--${flag} ${listen}` : [],
  );
  if (open.length === 0) return;
  const remedy =
    config.security === undefined
      ? 'Give all nodes the same --cluster-secret-file (openssl rand -hex 32 generates one), or certificates. To ' +
        'accept everyone instead, as a running cluster without either must during its upgrade, add --insecure'
      : '--tls-mode prefer accepts unauthenticated nodes, so add --insecure until all nodes run without it';
  throw new DcacheError(
    'CONFIG_INVALID',
    `anyone who reaches ${open.join(', ')} could act as a node, and read or delete all keys. ${remedy}`,
  );
}
