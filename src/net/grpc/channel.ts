/** Provides the common options and connection setup of all grpc-js channels and servers. */
import type { Socket } from 'node:net';
import {
  connectivityState,
  credentials,
  Client,
  Server,
  Metadata,
  type ChannelCredentials,
  type ChannelOptions,
} from '@grpc/grpc-js';
import { parseAddress } from '../../base/address.js';
import { DcacheError, reasonOf, UnsafeAddress } from '../../base/errors.js';
import { clearTimeout, nowMs, setTimeout } from '../../platform/system/real-timers.js';
import { PLAIN, type Dialer } from '../security/dialer.js';
import { targetOf } from './address-resolver.js';
import { WINDOW_BYTES, widenStreamWindows } from './flow-control.js';

/** The keepalive times in ms. A node that is silent for the keepalive time plus the timeout is considered dead. */
const KEEPALIVE_MS = 2_000;
const KEEPALIVE_TIMEOUT_MS = 2_000;
/**
 * The keepalive timeout for clients. Their own work may block their event loop for seconds (as writing 64 MiB in one go
 * on a busy machine does), and disconnecting them then would leave write outcomes unknown. A client that dies closes
 * its connection, so this timeout only detects lost machines.
 */
const CLIENT_KEEPALIVE_TIMEOUT_MS = 20_000;

/** A timer that fires later than this indicates a blocked event loop. */
const BUSY_MS = 50;

export function channelOptions(maxMessageBytes: number): ChannelOptions {
  return {
    'grpc.max_receive_message_length': maxMessageBytes,
    'grpc.max_send_message_length': maxMessageBytes,
    'grpc.keepalive_time_ms': KEEPALIVE_MS,
    'grpc.keepalive_timeout_ms': KEEPALIVE_TIMEOUT_MS,
    'grpc.keepalive_permit_without_calls': 1,
    'grpc.initial_reconnect_backoff_ms': 100,
    'grpc.max_reconnect_backoff_ms': 1_000,
    'grpc-node.flow_control_window': WINDOW_BYTES,
    'grpc.enable_retries': 0,
    // Calls would otherwise buffer all they send until they are answered, and report it as written.
    'grpc.per_rpc_retry_buffer_size': 0,
    'grpc.enable_http_proxy': 0,
    'grpc.enable_channelz': 0,
    'grpc.service_config_disable_resolution': 1,
    'grpc.use_local_subchannel_pool': 1,
  };
}

export function openChannel(address: string, maxMessageBytes: number, dialer: Dialer = PLAIN): Client {
  const attempt: ConnectAttempt = { failure: '' };
  const client = new Client(
    targetOf(address),
    credentialsOf(dialer, address, attempt),
    channelOptions(maxMessageBytes),
  );
  attempts.set(client, attempt);
  return client;
}

const TLS_REQUIRED_HINT =
  'it closes connections without a response, as a port that requires TLS does: specify the CA of the nodes ' +
  'with --tls-ca FILE or the option `tls`';

interface ConnectAttempt {
  /** The most recent reason why the channel failed to connect. */
  failure: string;
  /** Its most recent TCP connection. */
  socket?: Socket;
}

const attempts = new WeakMap<Client, ConnectAttempt>();

/**
 * Creates credentials with which grpc-js opens the connection and `dialer` secures it. The dialer knows which
 * certificate to present, and which nodes do not speak TLS yet.
 */
function credentialsOf(dialer: Dialer, address: string, attempt: ConnectAttempt): ChannelCredentials {
  const own = credentials.createInsecure();
  const { host = '', port = 0 } = parseAddress(address) ?? {};
  const callCredentials = credentials.createFromMetadataGenerator((_, done) =>
    done(null, Metadata.fromHttp2Headers({ authorization: dialer.authorization?.() })),
  );
  const connector: ReturnType<ChannelCredentials['_createSecureConnector']> = {
    connect: async (socket) => {
      attempt.socket = socket;
      socket.once('close', () => {
        if (socket.bytesRead === 0) attempt.failure = TLS_REQUIRED_HINT;
      });
      const secured = await dialer.secure(socket, host, port, ['h2']).catch((error: unknown) => {
        attempt.failure = `the TLS handshake failed: ${reasonOf(error)}`;
        throw error;
      });
      if (secured !== socket) {
        const onEnded = (): void => {
          if (secured.bytesRead === 0) attempt.failure = refusalReason(dialer);
        };
        // An error is emitted before the connection closes.
        secured.once('error', onEnded).once('close', onEnded);
      }
      return { socket: secured, secure: secured !== socket };
    },
    waitForReady: () => Promise.resolve(),
    getCallCredentials: () => (dialer.authorization === undefined ? credentials.createEmpty() : callCredentials),
    destroy: () => undefined,
  };
  return Object.assign(own, { _createSecureConnector: () => connector, _equals: (other: object) => other === own });
}

/** Explains a connection that was secured and then closed without any data. */
function refusalReason({ certificateProblem }: Dialer): string {
  if (certificateProblem === undefined) return 'it rejects this client; its log has the reason';
  return `it rejects the client certificate, which ${certificateProblem}`;
}

/** @param side Whether clients or nodes connect to the server, which determines the keepalive timeout. */
export function createGrpcServer(maxMessageBytes: number, side: 'clients' | 'nodes'): Server {
  const options = channelOptions(maxMessageBytes);
  if (side === 'clients') options['grpc.keepalive_timeout_ms'] = CLIENT_KEEPALIVE_TIMEOUT_MS;
  const server = new Server(options);
  widenStreamWindows(server);
  return server;
}

/**
 * A connection attempt that was neither refused nor answered. A busy node and a vanished machine both look like this.
 */
export class UnresponsiveAddress extends DcacheError {
  constructor(address: string, timeoutMs: number) {
    super('UNREACHABLE', `no node responded at ${address} within ${timeoutMs} ms`);
  }
}

/** Returns why a channel has no connection, if more is known than that the peer does not respond. */
export function unsafeErrorOf(client: Client, address: string): UnsafeAddress | undefined {
  const { failure = '', socket } = attempts.get(client) ?? {};
  return failure === '' ? undefined : new UnsafeAddress(address, failure, socket?.bytesRead === 0);
}

/** Returns whether the channel has a TCP connection on which the peer has yet to complete the handshake. */
export function awaitsHandshake(client: Client): boolean {
  const isConnecting = client.getChannel().getConnectivityState(false) === connectivityState.CONNECTING;
  return isConnecting && attempts.get(client)?.socket?.destroyed === false;
}

/**
 * Resolves when the channel is connected. Rejects with UNREACHABLE as soon as a connection attempt fails, and with
 * UnresponsiveAddress if none completes within `timeoutMs`. Time during which the event loop was blocked does not count.
 */
export function waitUntilReady(client: Client, address: string, timeoutMs: number): Promise<void> {
  const channel = client.getChannel();
  return new Promise((resolve, reject) => {
    let timer: NodeJS.Timeout | undefined;
    const end = (error?: DcacheError): void => {
      clearTimeout(timer);
      timer = undefined;
      if (error === undefined) resolve();
      else reject(error);
    };
    const wait = (ms: number): void => {
      const dueMs = nowMs() + ms;
      timer = setTimeout(() => {
        const lateMs = nowMs() - dueMs;
        if (lateMs > BUSY_MS) wait(Math.min(lateMs, timeoutMs));
        else end(new UnresponsiveAddress(address, timeoutMs));
      }, ms);
    };
    const check = (): void => {
      if (timer === undefined) return;
      const state = channel.getConnectivityState(true);
      if (state === connectivityState.READY) end();
      else if (state === connectivityState.TRANSIENT_FAILURE || state === connectivityState.SHUTDOWN)
        end(unsafeErrorOf(client, address) ?? new DcacheError('UNREACHABLE', `no node is reachable at ${address}`));
      else channel.watchConnectivityState(state, Infinity, check);
    };
    wait(timeoutMs);
    check();
  });
}
