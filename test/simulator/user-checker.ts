/**
 * Checks that users change only through committed commands. The users that a node reports to its main thread are the
 * state of the log at some index. That state is never older than what was committed when the incarnation started, nor
 * older than what the node reported before.
 */
import type { ControlEvent } from '../../src/actors/control/events.js';
import { toHex } from '../../src/base/bytes.js';
import { ENTRY_KIND } from '../../src/base/entry-kind.js';
import { decodeUserCommand, encodeUsers } from '../../src/core/cluster/users/user-codec.js';
import { applyUserCommand, NO_USERS, type Users } from '../../src/core/cluster/users/users.js';
import type { Entry } from '../../src/core/raft/types.js';

const textOf = (users: Users): string => toHex(encodeUsers(users));

export class UserChecker {
  private readonly fail: (invariant: string, details: string) => void;
  private users = NO_USERS;
  /** The successive states of the users. The last one is current. */
  private readonly history = [textOf(NO_USERS)];
  private committed = 0;
  /**
   * For the running incarnation on each host, the index in `history` of the state that it last reported, or must at
   * least report.
   */
  private readonly positions = new Map<string, number>();
  private readonly reported = new Map<string, string>();

  constructor(fail: (invariant: string, details: string) => void) {
    this.fail = fail;
  }

  onEvent(host: string, event: ControlEvent): void {
    if (!this.positions.has(host)) this.positions.set(host, this.history.length - 1);
    if (event.type === 'committed') for (const entry of event.entries) this.onCommitted(entry);
    if (event.type === 'users') this.onReported(host, event.users);
  }

  onEnded(host: string): void {
    this.positions.delete(host);
    this.reported.delete(host);
  }

  /** Returns undefined if all of `hosts` have reported the current users. */
  divergence(hosts: readonly string[]): string | undefined {
    const late = hosts.find((host) => this.reported.get(host) !== this.history.at(-1));
    return late === undefined ? undefined : `${late} does not know the users as they are`;
  }

  private onCommitted(entry: Entry): void {
    if (entry.index !== this.committed + 1) return;
    this.committed = entry.index;
    if (entry.type !== 'normal' || entry.data[0] !== ENTRY_KIND.users) return;
    this.users = applyUserCommand(this.users, decodeUserCommand(entry.data));
    this.history.push(textOf(this.users));
  }

  private onReported(host: string, users: Users): void {
    const text = textOf(users);
    const position = this.history.indexOf(text, this.positions.get(host));
    if (position < 0) {
      const names = users.map(({ name, role }) => `${name} (${role})`);
      this.fail('users are those of the log', `${host} reports ${names.join(', ') || 'none'}`);
    }
    this.positions.set(host, position);
    this.reported.set(host, text);
  }
}
