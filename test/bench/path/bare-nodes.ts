/**
 * Measures what Node itself costs for the requests of `npm run bench -- path`, with three processes that only relay the
 * messages of each request. They store no values and validate nothing, so any cache on Node costs more. Like dcache,
 * they reuse buffers where Node allows it.
 */
import { fork } from 'node:child_process';
import { connect, createServer, type OnReadOpts, type Socket } from 'node:net';
import { KEY_BYTES, KEY_PREFIX } from '../../../src/bench/workload/entries.js';
import { freePorts } from '../../support/free-ports.js';
import { endChild, nextMessage } from '../redis/generator.js';
import { RequestBatch, type Operation } from '../redis/request-batch.js';
import type { System } from '../redis/systems.js';

const BARE_NODE = '--bare-node';
const NODES = 3;
const HOST = '127.0.0.1';
const MOST_IN_A_PIPELINE = 64;
/** More than what goes to a node in a turn. */
const FRAME_BYTES = 128 * 1024;
const READ_BYTES = 64 * 1024;

const MESSAGE = { askGet: 0, value: 1, askSet: 2, copy: 3, done: 4 } as const;
/** Type, sender and the number under which it waits for the answer. */
const HEADER_BYTES = 6;
const NO_BYTES = Buffer.alloc(0);

/** How large everything is, in bytes. */
interface Sizes {
  readonly request: Record<Operation, number>;
  readonly keyAt: number;
  /** By the number of a type of message. */
  readonly body: readonly number[];
}

function sizesFor(valueBytes: number): Sizes {
  const [get, set] = (['get', 'set'] as const).map((operation) => {
    return new RequestBatch({ operation, valueBytes, replicas: 0 }, 1).bytes;
  }) as [Buffer, Buffer];
  const entry = KEY_BYTES + valueBytes;
  return {
    request: { get: get.length, set: set.length },
    keyAt: get.indexOf(KEY_PREFIX),
    body: [KEY_BYTES, valueBytes, entry, entry, 0],
  };
}

/** Gathers what goes to another node in a turn of the event loop. */
class Outlet {
  private readonly socket: Socket;
  private readonly sender: number;
  private frame = Buffer.allocUnsafeSlow(FRAME_BYTES);
  private end = 0;

  constructor(socket: Socket, sender: number) {
    this.socket = socket;
    this.sender = sender;
  }

  send(type: number, id: number, body: Buffer, at: number, length: number): void {
    if (this.end === 0) setImmediate(() => this.flush());
    this.frame[this.end] = type;
    this.frame[this.end + 1] = this.sender;
    this.frame.writeUInt32LE(id, this.end + 2);
    if (length > 0) body.copy(this.frame, this.end + HEADER_BYTES, at, at + length);
    this.end += HEADER_BYTES + length;
  }

  private flush(): void {
    this.socket.write(this.frame.subarray(0, this.end));
    this.end = 0;
    // Mostly the system has taken everything at once, and the memory is free again.
    if (this.socket.writableLength > 0) this.frame = Buffer.allocUnsafeSlow(FRAME_BYTES);
  }
}

class BareNode {
  private readonly self: number;
  private readonly sizes: Sizes;
  private readonly outlets = new Map<number, Outlet>();
  private readonly waiting: (() => void)[] = [];
  private readonly free: number[] = [];
  private readonly replies: Record<Operation, { readonly bytes: Buffer; readonly each: number }>;
  private readonly value: Buffer;

  constructor(self: number, valueBytes: number) {
    this.self = self;
    this.sizes = sizesFor(valueBytes);
    this.value = Buffer.alloc(valueBytes, 'x');
    const repeated = (reply: string) => ({ bytes: Buffer.from(reply.repeat(MOST_IN_A_PIPELINE)), each: reply.length });
    this.replies = { get: repeated(`$${valueBytes}\r\n${this.value.toString()}\r\n`), set: repeated('+OK\r\n') };
  }

  /** Another node has connected, says which it is, and hears us there from then on. */
  speakTo(socket: Socket, onKnown: () => void): void {
    socket.setNoDelay(true);
    socket.once('data', ([peer = 0]: Buffer) => {
      this.outlets.set(peer, new Outlet(socket, this.self));
      onKnown();
    });
    socket.on('error', () => socket.destroy()); // the benchmark ends nodes as it likes
  }

  /** Takes whole messages; returns how many bytes they had. */
  onMessages(bytes: Buffer): number {
    for (let at = 0; ;) {
      const body = at + HEADER_BYTES;
      const end = body + (this.sizes.body[bytes[at] ?? 0] ?? 0);
      if (end > bytes.length) return at;
      this.onMessage(bytes[at] ?? 0, bytes[at + 1] ?? 0, bytes.readUInt32LE(at + 2), bytes, body);
      at = end;
    }
  }

  serveClient(socket: Socket): void {
    let open = 0;
    let asked = 0;
    let operation: Operation = 'get';
    const onDone = (): void => {
      if (--open > 0) return;
      const { bytes, each } = this.replies[operation];
      socket.write(bytes.subarray(0, asked * each));
      asked = 0;
    };
    const take = inWholes((bytes) => {
      operation = bytes[1] === 0x32 ? 'get' : 'set'; // *2 or *3: a connection has one kind under way
      const size = this.sizes.request[operation];
      const count = Math.floor(bytes.length / size);
      open += count;
      asked += count;
      for (let i = 0; i < count; i++) this.onRequest(operation, bytes, i * size + this.sizes.keyAt, onDone);
      return count * size;
    });
    socket.setNoDelay(true);
    socket.on('data', take);
    socket.on('error', () => socket.destroy()); // the benchmark ends connections as it likes
  }

  private onRequest(operation: Operation, bytes: Buffer, keyAt: number, onDone: () => void): void {
    let hash = 0;
    for (let i = 0; i < KEY_BYTES; i++) hash = Math.imul(hash ^ (bytes[keyAt + i] ?? 0), 16777619);
    const owner = (hash >>> 0) % NODES;
    if (owner !== this.self)
      this.ask(owner, operation === 'get' ? MESSAGE.askGet : MESSAGE.askSet, bytes, keyAt, onDone);
    else if (operation === 'get') onDone();
    else this.copy(bytes, keyAt, onDone);
  }

  private onMessage(type: number, sender: number, id: number, bytes: Buffer, at: number): void {
    switch (type) {
      case MESSAGE.askGet:
        return this.send(sender, MESSAGE.value, id, this.value, 0);
      case MESSAGE.askSet:
        return this.copy(bytes, at, () => this.send(sender, MESSAGE.done, id, bytes, 0));
      case MESSAGE.copy:
        return this.send(sender, MESSAGE.done, id, bytes, 0);
      default:
        this.free.push(id);
        return this.waiting[id]?.();
    }
  }

  /** A set is done when one other node has it. */
  private copy(bytes: Buffer, at: number, onDone: () => void): void {
    this.ask((this.self + 1) % NODES, MESSAGE.copy, bytes, at, onDone);
  }

  private ask(peer: number, type: number, bytes: Buffer, at: number, onDone: () => void): void {
    const id = this.free.pop() ?? this.waiting.length;
    this.waiting[id] = onDone;
    this.send(peer, type, id, bytes, at);
  }

  private send(peer: number, type: number, id: number, bytes: Buffer, at: number): void {
    this.outlets.get(peer)?.send(type, id, bytes, at, this.sizes.body[type] ?? 0);
  }
}

/** @param take returns how many of the bytes were whole; the others come again, with more. The bytes are the caller's again afterwards. */
function inWholes(take: (bytes: Buffer) => number): (chunk: Buffer) => void {
  let rest = NO_BYTES;
  return (chunk) => {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    const taken = take(bytes);
    rest = taken === bytes.length ? NO_BYTES : Buffer.from(bytes.subarray(taken));
  };
}

function readInto(buffer: Buffer, take: (chunk: Buffer) => void): OnReadOpts {
  const callback = (length: number): boolean => {
    take(buffer.subarray(0, length));
    return true;
  };
  return { buffer, callback };
}

function tellReady(): void {
  process.send?.('ready');
}

/** Does `then` when it is called for the `count`th time. */
function onCall(count: number, then: () => void): () => void {
  let calls = 0;
  return () => {
    if (++calls === count) then();
  };
}

/** The side of a process: serves if it was started as a bare node. */
export function maybeServeBareNode(): boolean {
  if (process.argv[2] !== BARE_NODE) return false;
  const [self = 0, valueBytes = 0, ...ports] = process.argv.slice(3).map(Number);
  const node = new BareNode(self, valueBytes);
  const onKnown = onCall(NODES - 1, tellReady);
  const servers = [
    createServer((socket) => node.speakTo(socket, onKnown)).listen(ports[self], HOST),
    createServer((socket) => node.serveClient(socket)).listen(ports[NODES + self], HOST),
  ];
  const onListening = onCall(servers.length, tellReady);
  for (const server of servers) server.once('listening', onListening);
  process.once('message', () => {
    for (let peer = 0; peer < NODES; peer++) {
      if (peer === self) continue;
      const take = inWholes((bytes) => node.onMessages(bytes));
      const onread = readInto(Buffer.allocUnsafeSlow(READ_BYTES), take);
      const socket = connect({ host: HOST, port: ports[peer] ?? 0, noDelay: true, onread });
      socket.on('error', () => socket.destroy()); // the benchmark ends nodes as it likes
      socket.write(Buffer.of(self));
    }
  });
  process.on('disconnect', () => process.exit());
  return true;
}

/** @param program the benchmark's own file, which begins with `maybeServeBareNode` */
export async function startBareNodes(program: string, valueBytes: number): Promise<System> {
  const ports = await freePorts(2 * NODES);
  const children = Array.from({ length: NODES }, (_, self) =>
    fork(program, [BARE_NODE, ...[self, valueBytes, ...ports].map(String)], { detached: true }),
  );
  const stop = async (): Promise<void> => void (await Promise.all(children.map(endChild)));
  try {
    await Promise.all(children.map(nextMessage));
    const connected = children.map(nextMessage);
    for (const child of children) child.send('connect');
    await Promise.all(connected);
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    key: 'bare-nodes',
    name: 'Node alone, 3 processes',
    doors: ports.slice(NODES).map((port) => ({ host: HOST, port })),
    pids: children.map(({ pid }) => pid ?? 0),
    replicas: 0,
    lastWords: () => '',
    stop,
  };
}
