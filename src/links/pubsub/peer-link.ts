/**
 * This module is the requesting end of a Pub/Sub link from a node or client to a node: one connection to its client
 * port, from the handshake until it closes. The requests of one event-loop iteration leave together and are processed
 * in order. Requests made during the handshake wait for it. Nothing is retried, because after a link breaks it is
 * unknown who received the messages in flight.
 */
import { parseAddress } from '../../base/address.js';
import { LIMITS } from '../../base/limits.js';
import type { WaitQueueOwner, Ticket } from '../../service/waiting/wait-queues.js';
import { Connection, type ConnectionListener, type ConnectionTimings } from '../../net/connection.js';
import { type Frame, LinkFault } from '../../net/frame.js';
import { clientHandshakeFrame, type ClientHandshake, readClientHandshake, readRefusal } from '../../net/handshake.js';
import { lookupHost } from '../../net/host-names.js';
import { realScheduler, setImmediate } from '../../system/real-timers.js';
import type { Dialer } from '../../security/dialer.js';
import type { Message } from './channels.js';
import { type Answer, answersIn, Batch, messagesIn, type Question } from './questions.js';

const TIMINGS: ConnectionTimings = { keepaliveMs: 1_000, greetingMs: 1_000 };
/** The maximum payload of a frame: one message plus whatever was batched before it. */
export const MAX_PAYLOAD_BYTES = 2 * LIMITS.maxRedisRequestBytes;

export interface PeerLinkDeps {
  /** The handshake. An empty cluster id accepts any cluster. */
  readonly greeting: Partial<ClientHandshake> & Pick<ClientHandshake, 'clusterId'>;
  readonly dialer: Dialer;
  /** Receives a message for the subscription request with that number. Its bytes may be reused afterwards. */
  readonly onMessage?: (number: number, message: Message) => void;
  /** Called once when the link closes. */
  readonly onOver: () => void;
}

export class PeerLink implements ConnectionListener, WaitQueueOwner {
  private readonly deps: PeerLinkDeps;
  private readonly connection: Connection;
  private readonly waiting = new Map<number, (answer: Answer | undefined) => void>();
  private readonly batch = new Batch();
  private asked = 0;
  private isFlushDue = false;
  private hasGreeted = false;
  private refusalText = '';

  constructor(address: string, deps: PeerLinkDeps) {
    const { greeting, dialer } = deps;
    this.deps = deps;
    const target = parseAddress(address) ?? { host: '', port: 0 };
    this.connection = new Connection(
      (onread) => dialer.connect({ ...target, onread, lookup: lookupHost }),
      TIMINGS,
      realScheduler,
      this,
    );
    this.connection.send(clientHandshakeFrame('pubsub', greeting));
  }

  /** Whether the handshake has completed. */
  get hasStood(): boolean {
    return this.hasGreeted;
  }

  /** The reason why the link was refused, or empty if none was given. */
  get refusal(): string {
    return this.refusalText;
  }

  /** The number of the latest request. */
  get lastNumber(): number {
    return this.asked;
  }

  get isReady(): boolean {
    return this.hasGreeted && this.connection.isOpen;
  }

  /** Sends a request. Resolves with undefined if the link breaks before the reply arrives. */
  ask(question: Question): Promise<Answer | undefined> {
    if (!this.connection.isOpen) return Promise.resolve(undefined);
    const number = ++this.asked;
    this.batch.addQuestion(number, question);
    this.flushLater();
    return new Promise((resolve) => this.waiting.set(number, resolve));
  }

  async untilTurn(ticket: Ticket): Promise<boolean> {
    return (await this.ask({ type: 'turn', ticket }))?.numbers[0] === 1;
  }

  leave(number: number): void {
    void this.ask({ type: 'leave', number });
  }

  close(): void {
    this.connection.close();
  }

  onFrames(frames: readonly Frame[]): boolean {
    let isKept = false;
    for (const { type, payload } of frames) {
      if (
        type === 'pubsub' &&
        !this.hasGreeted &&
        readClientHandshake(payload).clusterId === this.deps.greeting.clusterId
      ) {
        this.hasGreeted = true;
        this.connection.maxPayloadBytes = MAX_PAYLOAD_BYTES;
        this.connection.establish();
        this.flushLater();
      } else if (type === 'answers' && this.hasGreeted) {
        for (const [number, answer] of answersIn(payload)) {
          isKept ||= answer.names.length > 0;
          this.waiting.get(number)?.(answer);
          this.waiting.delete(number);
        }
      } else if (type === 'messages' && this.hasGreeted) {
        for (const [number, message] of messagesIn(payload)) this.deps.onMessage?.(number, message);
      } else if (type === 'refusal') {
        this.refusalText = readRefusal(payload).message;
        this.connection.close();
      } else if (type === 'closing') this.connection.close();
      else throw new LinkFault('malformed', `an unexpected frame of type ${type}`);
    }
    return !isKept;
  }

  onClosed(): void {
    for (const resolve of this.waiting.values()) resolve(undefined);
    this.waiting.clear();
    this.deps.onOver();
  }

  private flushLater(): void {
    if (this.isFlushDue) return;
    this.isFlushDue = true;
    setImmediate(() => {
      this.isFlushDue = false;
      if (!this.isReady || this.batch.isEmpty) return;
      this.connection.send(this.batch.take('requests'));
      const { backlogBytes } = this.connection;
      if (backlogBytes <= LIMITS.maxLinkBacklogBytes + LIMITS.maxRedisRequestBytes) return;
      this.connection.fail(new LinkFault('backlog', `the backlog of messages reached ${backlogBytes} bytes`));
    });
  }
}
