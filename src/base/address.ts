/** A network address, written as host:port with an IPv6 host in brackets. */

export interface Address {
  /** The host, without brackets. */
  readonly host: string;
  /** The port: 1..65535, or 0 for any free port where that is allowed. */
  readonly port: number;
}

const ADDRESS = /^(?:\[([0-9a-fA-F:.]+)\]|([A-Za-z0-9._-]+)):([0-9]{1,5})$/;

/** Parses host:port. Returns undefined if `text` is not an address. */
export function parseAddress(text: string): Address | undefined {
  const match = ADDRESS.exec(text);
  const host = match?.[1] ?? match?.[2];
  const port = Number(match?.[3]);
  if (host === undefined || !(port <= 65_535)) return undefined;
  return { host, port };
}

/** Puts an IPv6 address in brackets, unless it has them. */
export function bracketed(host: string): string {
  return host.includes(':') && !host.startsWith('[') ? `[${host}]` : host;
}

export function formatAddress({ host, port }: Address): string {
  return `${bracketed(host)}:${port}`;
}

/** Returns a socket's host as its peer knows it. A dual-stack listener reports IPv4 addresses with a prefix. */
export function unmapped(host = ''): string {
  return host.replace(/^::ffff:(?=\d+\.)/, '');
}

/** Returns whether the host, with or without brackets, stands for all addresses. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || /^\[?[0:]*:[0:]*\]?$/.test(host);
}

export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127(\.\d+){1,3}$/.test(host);
}

/** Returns 0 for an invalid address. */
export function portOf(address: string): number {
  return parseAddress(address)?.port ?? 0;
}

/** Returns whether text that should be an address is a URL or has a login. No part of it may then be repeated. */
export function mayHoldLogin(text: string): boolean {
  return text.includes('@') || text.includes('://');
}
