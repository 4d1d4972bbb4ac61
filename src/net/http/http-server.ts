/**
 * Serves the node's read-only HTTP port. / is the web dashboard, which reads /overview.json. /metrics has the metrics.
 * /healthz reports whether the node is serving, /readyz whether another node may be stopped next, and /livez whether
 * the process responds. /key.json and /keys.json, requested by POST, show keys to the dashboard. The memory that a
 * client can make the server hold is bounded.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { unmapped } from '../../base/address.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { errorFields, type LogFields, type Logger } from '../../base/log.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import type { Role } from '../../core/cluster/users/users.js';
import {
  type Access,
  type Identity,
  UNAUTHENTICATED_IDENTITY,
  notCaughtUp,
  type AuthContext,
} from '../../service/access.js';
import type { KeyLookup } from '../../service/key-lookup.js';
import type { Overview } from '../../service/reports/status/overview.js';
import { AcceptedSockets } from '../link/accepted-sockets.js';
import { listenOn } from '../link/listen.js';
import { authContextWith } from '../security/basic-login.js';
import type { PortGuard } from '../security/port-guard.js';
import { isOwnName, type HttpQuery, readQuery, Refusal } from './http-query.js';
import { pageFile } from './page-file.js';

/** The result of one health check of a node. `details` are shown in either case. */
export type Health =
  | { readonly ready: true; readonly details?: LogFields }
  | { readonly ready: false; readonly reason: string; readonly details?: LogFields };

export interface HttpServerOptions {
  /** Defaults to loopback. */
  readonly host?: string;
  /** 0 selects any free port. */
  readonly port: number;
  readonly health: () => Health;
  readonly readiness: () => Health;
  readonly metrics: () => Promise<{ readonly contentType: string; readonly body: string }>;
  /**
   * Returns the dashboard's data.
   * @param sinceMs The dashboard already has the data from before this time.
   * @param authContext Undefined if no key may be named.
   */
  readonly overview: (sinceMs: number, authContext: AuthContext | undefined) => Promise<Overview>;
  /** If undefined, no keys are shown. */
  readonly keys?: Pick<KeyLookup, 'find' | 'list'>;
  /** The host names by which others know this node. */
  readonly hostNames?: readonly string[];
  readonly logger: Logger;
  readonly guard?: PortGuard;
  /** Controls who may read. If omitted, access is unrestricted. */
  readonly access?: Access;
}

export interface HttpServer {
  readonly host: string;
  readonly port: number;
  /** Stops listening and allows requests in flight up to a second to complete. */
  close(): Promise<void>;
}

const DEFAULT_HOST = '127.0.0.1';
const MAX_HEADER_BYTES = 8 * 1024;
const REQUEST_TIMEOUT_MS = 5_000;
const IDLE_TIMEOUT_MS = 5_000;
const CLOSE_GRACE_MS = 1_000;

interface Reply {
  readonly status: number;
  readonly contentType: string;
  readonly body: string;
  readonly headers?: Readonly<Record<string, string>>;
}

function json(status: number, content: object, headers: Readonly<Record<string, string>> = {}): Reply {
  return { status, contentType: 'application/json; charset=utf-8', body: `${JSON.stringify(content)}\n`, headers };
}

function healthReply(health: Health): Reply {
  const { details = {} } = health;
  if (health.ready) return json(200, { status: 'ready', ...details });
  return json(503, { status: 'not ready', reason: health.reason, ...details });
}

interface RouteRequest {
  readonly query: URLSearchParams;
  readonly question: HttpQuery;
  readonly authContext: AuthContext | undefined;
}

interface Route {
  /** The role that the caller needs if the cluster has users. Undefined for probes, which are unauthenticated. */
  readonly needs: Role | undefined;
  /** Set if the route takes its query in the request body. */
  readonly method?: 'POST';
  readonly answer: (options: HttpServerOptions, request: RouteRequest) => Reply | Promise<Reply>;
}

export const ROUTES: Readonly<Record<string, Route>> = {
  '/': { needs: 'read', answer: () => ({ status: 200, ...clusterPage() }) },
  '/overview.json': {
    needs: 'read',
    answer: async ({ overview }, { query, authContext }) => {
      const sinceMs = Number(query.get('since') ?? 0);
      if (!Number.isSafeInteger(sinceMs) || sinceMs < 0) {
        return json(400, { error: 'since must be an integer time in ms since 1970' });
      }
      return json(200, await overview(sinceMs, authContext));
    },
  },
  '/key.json': {
    needs: 'read',
    method: 'POST',
    answer: ({ keys }, { question: { key }, authContext }) =>
      typeof key === 'string' && key !== ''
        ? showKeys(authContext, (viewer) => keys?.find(viewer, key))
        : json(400, { error: 'specify a key, like {"key": "fruit"}' }),
  },
  '/keys.json': {
    needs: 'read',
    method: 'POST',
    answer: ({ keys }, { question: { prefix = '', from = 0 }, authContext }) =>
      typeof prefix === 'string' && typeof from === 'number' && Number.isSafeInteger(from) && from >= 0
        ? showKeys(authContext, (viewer) => keys?.list(viewer, prefix, from))
        : json(400, { error: 'specify a prefix and a cursor, like {"prefix": "user:", "from": 0}' }),
  },
  '/metrics': {
    needs: 'read',
    answer: async (options) => {
      const { contentType, body } = await options.metrics();
      return { status: 200, contentType, body };
    },
  },
  '/healthz': { needs: undefined, answer: (options) => healthReply(options.health()) },
  '/readyz': { needs: undefined, answer: (options) => healthReply(options.readiness()) },
  '/livez': { needs: undefined, answer: () => json(200, { status: 'live' }) },
};

/** Runs a key lookup. Without authentication, keys are visible to all clients except cross-origin pages. */
async function showKeys(
  authContext: AuthContext | undefined,
  show: (authContext: AuthContext) => Promise<object> | undefined,
): Promise<Reply> {
  if (authContext === undefined) return json(503, { error: notCaughtUp().message });
  try {
    return json(200, (await show(authContext)) ?? { error: 'this node does not expose keys' });
  } catch (error) {
    const { code, message } = asDcacheError(error);
    if (code === 'INTERNAL') throw error;
    return json(code === 'NOT_ALLOWED' ? 403 : code === 'INVALID_ARGUMENT' ? 400 : 503, { error: message });
  }
}

/** The identities of open connections. */
const identities = new WeakMap<Socket, Identity>();

async function reply(request: IncomingMessage, options: HttpServerOptions): Promise<Reply> {
  const [path = '', query = ''] = (request.url ?? '/').replace(/#.*$/s, '').split(/\?(.*)/s);
  const route = Object.hasOwn(ROUTES, path) ? ROUTES[path] : undefined;
  if (route === undefined) {
    return json(404, { error: `no such route; the routes are ${Object.keys(ROUTES).join(', ')}` });
  }
  const allowed = route.method === undefined ? ['GET', 'HEAD'] : [route.method];
  if (!allowed.includes(request.method ?? '')) {
    const error = `${request.method} is not supported here, only ${allowed.join(' and ')}`;
    return json(405, { error }, { allow: allowed.join(', ') });
  }
  const authContext = await admit(request, route, options);
  if (authContext !== undefined && 'status' in authContext) return authContext;
  // The page of another site may have rebound its name to this address, but it cannot have credentials.
  const isForeign = authContext?.isAnonymous !== false && !isOwnName(request.headers.host, options.hostNames ?? []);
  if (route.method === undefined) {
    const viewer = isForeign ? undefined : authContext;
    return route.answer(options, { query: new URLSearchParams(query), question: {}, authContext: viewer });
  }
  if (isForeign) {
    const remedy = 'use its IP address, or log in as a user (dcache user set)';
    return json(403, {
      error: `without authentication, a node does not expose keys under an unknown host name: ${remedy}`,
    });
  }
  const question = await readQuery(request);
  if (question instanceof Refusal) {
    return json(question.status, { error: question.error }, { connection: 'close' });
  }
  return route.answer(options, { query: new URLSearchParams(), question, authContext });
}

/**
 * Authenticates a request. Returns its AuthContext, an error reply, or undefined if the route needs no role or the
 * users are not yet known at a port that may serve anonymous clients.
 */
async function admit(
  { headers, socket }: IncomingMessage,
  { needs }: Route,
  { access }: HttpServerOptions,
): Promise<AuthContext | Reply | undefined> {
  const identity = identities.get(socket) ?? UNAUTHENTICATED_IDENTITY;
  if (needs === undefined || access === undefined || !(access.isKnown || identity.requiresAuth)) return undefined;
  try {
    const { authorization } = headers;
    const authContext = await authContextWith(access, {
      authorization,
      identity,
      from: unmapped(socket.remoteAddress),
    });
    authContext.requireRole(needs);
    return authContext;
  } catch (error) {
    const { code, message } = asDcacheError(error);
    if (code === 'NOT_AUTHENTICATED')
      return json(401, { error: message }, { 'www-authenticate': 'Basic realm="dcache"' });
    if (code === 'NOT_ALLOWED') return json(403, { error: message });
    if (code === 'OVERLOADED' || code === 'NO_LEADER') return json(503, { error: message });
    throw error;
  }
}

async function handle(request: IncomingMessage, response: ServerResponse, options: HttpServerOptions): Promise<void> {
  let answer: Reply;
  try {
    answer = await reply(request, options);
  } catch (error) {
    options.logger.error({ path: request.url, ...errorFields(error) }, 'an HTTP request failed');
    answer = json(500, { error: 'internal error; see the log of the node' });
  }
  const body = Buffer.from(answer.body);
  response.writeHead(answer.status, {
    'content-type': answer.contentType,
    'content-length': body.length,
    'cache-control': 'no-store',
    ...answer.headers,
  });
  response.end(request.method === 'HEAD' ? undefined : body);
}

/** Converts a listen() error into one that says what to do, which the system's error does not. */
function listenError(error: NodeJS.ErrnoException, host: string, port: number): DcacheError {
  const where = `HTTP port ${port} on ${host}`;
  switch (error.code) {
    case 'EADDRINUSE':
      return new DcacheError(
        'PORT_IN_USE',
        `${where} is in use by another process; stop it, choose another address with --http-listen, or disable ` +
          'the port: --http-listen off',
        { cause: error },
      );
    case 'EACCES':
      return new DcacheError(
        'CONFIG_INVALID',
        `${where} may not be used by this user; choose a port above 1023 with --http-listen`,
        { cause: error },
      );
    case 'EADDRNOTAVAIL':
    case 'ENOTFOUND':
      return new DcacheError('CONFIG_INVALID', `${where}: ${host} is not an address of this machine`, { cause: error });
    default:
      return new DcacheError('CONFIG_INVALID', `${where} cannot be opened: ${error.message}`, { cause: error });
  }
}

/**
 * Bounds a server's connections. A new connection evicts the oldest idle one, so that clients holding connections open
 * cannot lock out a health check.
 */
class IdleEviction {
  private readonly open = new Set<Socket>();
  private readonly asking = new Set<Socket>();

  add(socket: Socket): void {
    if (this.open.size >= LIMITS.maxHttpConnections) {
      const idle = [...this.open].find((other) => !this.asking.has(other));
      (idle ?? socket).destroy();
      if (idle === undefined) return;
      this.open.delete(idle);
    }
    this.open.add(socket);
    socket.once('close', () => this.open.delete(socket));
  }

  onRequest(socket: Socket, response: ServerResponse): void {
    this.asking.add(socket);
    response.once('close', () => this.asking.delete(socket));
  }
}

async function close(server: Server, sockets: AcceptedSockets): Promise<void> {
  const closed = new Promise<void>((resolve) => server.close(() => resolve()));
  server.closeIdleConnections();
  await sockets.end(CLOSE_GRACE_MS);
  await closed;
}

/** Inserts the port guard before all connection listeners. */
function guardConnections(server: Server, guard: PortGuard): void {
  const serve = server.listeners('connection') as ((socket: Socket) => void)[];
  server.removeAllListeners('connection');
  server.on(
    'connection',
    guard.watch((socket, identity) => {
      identities.set(socket, identity);
      for (const one of serve) one.call(server, socket);
    }),
  );
}

/**
 * @throws {DcacheError} PORT_IN_USE or CONFIG_INVALID if the port cannot be opened. Nothing is left open in that case.
 */
export async function startHttpServer(options: HttpServerOptions): Promise<HttpServer> {
  const { host = DEFAULT_HOST, logger, guard } = options;
  const limit = new IdleEviction();
  const server = createServer(
    {
      maxHeaderSize: MAX_HEADER_BYTES,
      headersTimeout: REQUEST_TIMEOUT_MS,
      requestTimeout: REQUEST_TIMEOUT_MS,
      connectionsCheckingInterval: 1_000,
      keepAliveTimeout: IDLE_TIMEOUT_MS,
    },
    (request, response) => {
      limit.onRequest(request.socket, response);
      detach(handle(request, response, options), rethrow);
    },
  );
  server.on('connection', (socket: Socket) => limit.add(socket));
  if (guard !== undefined) guardConnections(server, guard);
  const sockets = new AcceptedSockets();
  sockets.watch(server);
  const { port } = await listenOn(server, { host, port: options.port }, (error) =>
    listenError(error, host, options.port),
  );
  server.on('error', (error) => logger.error(errorFields(error), 'the HTTP server failed'));
  return { host, port, close: () => close(server, sockets) };
}

interface Page {
  readonly contentType: string;
  readonly body: string;
  readonly headers: Readonly<Record<string, string>>;
}

const BODY = '<noscript>This page needs JavaScript. <code>dcache top</code> shows the same in a terminal.</noscript>';
let page: Page | undefined;

/** Returns the node's web dashboard (src/web/cluster.ts). */
function clusterPage(): Page {
  page ??= readPage();
  return page;
}

function readPage(): Page {
  const { html, policy } = pageFile({ name: 'cluster', title: 'dcache', body: BODY, asks: true });
  return {
    contentType: 'text/html; charset=utf-8',
    body: html,
    headers: { 'content-security-policy': `${policy}; frame-ancestors 'none'`, 'referrer-policy': 'no-referrer' },
  };
}
