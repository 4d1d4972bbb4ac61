/**
 * Defines what publishers and subscribers observed in a round, and the rules that it is checked against. This module is
 * pure, and all times come from one clock.
 */

export interface Published {
  /** One connection. */
  readonly publisher: string;
  /** Ascending for each publisher. */
  readonly number: number;
  readonly node: string;
  readonly sentAtMs: number;
  /** Undefined: it was refused, or never answered. */
  answeredAtMs?: number;
  /** The reply to PUBLISH, which scripts do not get. */
  receivers?: number;
  /** The write before it was acknowledged: it has set the publisher's key to `number`. */
  isWritten?: boolean;
}

export interface Received {
  readonly publisher: string;
  readonly number: number;
  /** The value that the subscriber then read from the publisher's key, if any. */
  read?: number;
}

/** One connection, from the confirmation of its subscription on. */
export interface Subscription {
  readonly node: string;
  readonly fromMs: number;
  /** The time of its last answered PING. Every message that its node had received before has arrived. */
  untilMs: number;
  readonly received: Received[];
}

/** An interval in which messages may be lost between two nodes, or between one node and all others. */
export interface FaultWindow {
  readonly nodes: readonly string[];
  readonly fromMs: number;
  untilMs: number;
}

export interface MessageHistory {
  readonly published: readonly Published[];
  readonly subscriptions: readonly Subscription[];
  readonly faultWindows: readonly FaultWindow[];
}

export interface MessageCounts {
  readonly received: number;
  /** The number of those that had to arrive. */
  readonly owed: number;
}

/** The time after a fault until the links have reconnected. */
const RECONNECT_MS = 5_000;

const nameOf = ({ publisher, number }: Received): string => `message ${number} of ${publisher}`;

/** Returns a description of the first broken rule, or else the counts of what was checked. */
export function checkMessages({ published, subscriptions, faultWindows }: MessageHistory): string | MessageCounts {
  const byName = new Map(published.map((message) => [nameOf(message), message]));
  const expectedReceivers = new Map<Published, number>();
  const counts = { received: 0, owed: 0 };
  for (const subscription of subscriptions) {
    const where = `at ${subscription.node}`;
    const last = new Map<string, number>();
    for (const received of subscription.received) {
      const { publisher, number, read = Infinity } = received;
      const message = byName.get(nameOf(received));
      if (message === undefined) return `${nameOf(received)} was heard ${where}, and never published`;
      if (number <= (last.get(publisher) ?? -1)) return `${nameOf(received)} was heard ${where} twice, or too late`;
      if (message.isWritten === true && read < number) return `${nameOf(received)} came ${where} before its write`;
      last.set(publisher, number);
    }
    const names = new Set(subscription.received.map(nameOf));
    const expected = published.filter((message) => mustBeDelivered(message, subscription, faultWindows));
    const missed = expected.find((message) => !names.has(nameOf(message)));
    if (missed !== undefined) return `${nameOf(missed)}, of ${missed.node}, was missed ${where}`;
    for (const message of expected) expectedReceivers.set(message, (expectedReceivers.get(message) ?? 0) + 1);
    counts.received += names.size;
    counts.owed += expected.length;
  }
  for (const [message, count] of expectedReceivers) {
    if ((message.receivers ?? count) < count) return `${nameOf(message)} has reached more than PUBLISH has counted`;
  }
  return counts;
}

function mustBeDelivered(
  message: Published,
  { node, fromMs, untilMs }: Subscription,
  all: readonly FaultWindow[],
): boolean {
  const { sentAtMs, answeredAtMs = Infinity } = message;
  if (sentAtMs < fromMs || answeredAtMs > untilMs) return false;
  const isBetween = ({ nodes }: FaultWindow): boolean => nodes.every((one) => one === node || one === message.node);
  const overlaps = (one: FaultWindow): boolean => one.fromMs <= answeredAtMs && sentAtMs <= one.untilMs + RECONNECT_MS;
  return message.node === node || !all.some((one) => isBetween(one) && overlaps(one));
}
