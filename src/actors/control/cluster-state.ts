/**
 * Holds the cluster state as of the last locally committed log entry: the member list, the current Raft configuration,
 * the cluster id, the users, the dictionaries and, in ecc mode, the cluster map. The Raft state machine feeds it in log
 * order. Changes are passed on to its dependents: the node's identity and the history from which snapshot descriptions
 * are built.
 */
import { ENTRY_KIND } from '../../base/entry-kind.js';
import {
  applyDictionaryCommand,
  type Dictionaries,
  NO_DICTIONARIES,
} from '../../core/cluster/dictionaries/dictionaries.js';
import { decodeDictionaryCommand } from '../../core/cluster/dictionaries/dictionary-codec.js';
import { applyMapCommand } from '../../core/cluster/map/apply-map-command.js';
import { type ClusterMap, EMPTY_MAP } from '../../core/cluster/map/cluster-map.js';
import { decodeMapCommand } from '../../core/cluster/map/map-codec.js';
import { decodeUserCommand } from '../../core/cluster/users/user-codec.js';
import { applyUserCommand, NO_USERS, type Users } from '../../core/cluster/users/users.js';
import type { ConfChangeV2 } from '../../core/raft/conf-change.js';
import type { RaftLog } from '../../core/raft/log-store.js';
import { type ConfState, EMPTY_CONF_STATE, type Entry, type Snapshot } from '../../core/raft/types.js';
import type { ControlEvent } from './events.js';
import type { ClusterIdentity } from './membership/cluster-identity.js';
import { MemberTable } from './membership/member-table.js';
import { decodeDescription, verdictCountOf } from './snapshots/snapshot-description.js';
import type { SnapshotStore } from './snapshots/snapshot-store.js';

export interface ClusterStateDeps {
  readonly log: RaftLog;
  readonly identity: ClusterIdentity;
  readonly snapshots: SnapshotStore;
  emit(event: ControlEvent): void;
  onChanged(): void;
}

export class ClusterState {
  readonly members = new MemberTable();
  readonly map = new MapTable();
  readonly users = new UserTable();
  readonly dictionaries = new DictionaryTable();
  private readonly deps: ClusterStateDeps;
  private configuration: ConfState = EMPTY_CONF_STATE;

  constructor(deps: ClusterStateDeps) {
    this.deps = deps;
  }

  get confState(): ConfState {
    return this.configuration;
  }

  /** Loads the state at the start of the log and returns its index. */
  begin(): number {
    const { log } = this.deps;
    const snapshot = log.snapshot();
    this.configuration = log.initialState().confState;
    this.restoreTables(snapshot);
    this.restore();
    return snapshot === 'unavailable' ? 0 : snapshot.metadata.index;
  }

  onEntry(entry: Entry): void {
    if (this.members.onEntry(entry)) this.commitClusterId();
    else if (this.dictionaries.onEntry(entry)) this.publishDictionaries(entry.index);
    else if (!this.map.onEntry(entry) && !this.users.onEntry(entry)) return;
    this.onConfiguration(entry.index);
  }

  onMembership(change: ConfChangeV2, confState: ConfState, entry: Entry): void {
    this.configuration = confState;
    this.members.onMembershipChange(change);
    this.onConfiguration(entry.index);
  }

  /** Replaces the entire state with a received snapshot. */
  onSnapshot(snapshot: Snapshot): void {
    this.configuration = snapshot.metadata.confState;
    this.restoreTables(snapshot);
    this.commitClusterId();
    this.restore();
    this.deps.onChanged();
  }

  private restoreTables(snapshot: Snapshot | 'unavailable'): void {
    this.members.restore(snapshot);
    this.map.restore(snapshot);
    this.users.restore(snapshot);
    this.dictionaries.restore(snapshot);
    this.publishDictionaries(snapshot === 'unavailable' ? 0 : snapshot.metadata.index);
  }

  /** Must be emitted before the entries that are read with these dictionaries, and after those written without them. */
  private publishDictionaries(index: number): void {
    this.deps.emit({ type: 'dictionaries', index, dictionaries: this.dictionaries.current });
  }

  private commitClusterId(): void {
    if (this.members.clusterId !== undefined) this.deps.identity.commitClusterId(this.members.clusterId);
  }

  private onConfiguration(index: number): void {
    this.recordConfiguration(index);
    this.deps.onChanged();
  }

  private recordConfiguration(index: number): void {
    const { configuration: confState, members, map, users, dictionaries } = this;
    this.deps.snapshots.onConfiguration({
      index,
      confState,
      members: members.snapshot(),
      map: map.current,
      users: users.current,
      dictionaries: dictionaries.current,
    });
  }

  /** Tells the data side to start from the file of the log's snapshot. */
  private restore(): void {
    const { log, snapshots } = this.deps;
    const snapshot = log.snapshot();
    const index = snapshot === 'unavailable' ? 0 : snapshot.metadata.index;
    this.recordConfiguration(index);
    const file = snapshots.currentFile();
    if (snapshot === 'unavailable' || file === undefined) return;
    snapshots.onRestore(file.name, index);
    const { term } = snapshot.metadata;
    this.deps.emit({ type: 'restore', file, index, term, ...verdictCountOf(this.members) });
  }
}

/**
 * The dictionaries as applied on this node, built from committed entries and snapshots. See
 * cluster/dictionaries/dictionaries.ts.
 */
class DictionaryTable {
  private dictionaries: Dictionaries = NO_DICTIONARIES;

  /** The current dictionaries. The returned value is never mutated. */
  get current(): Dictionaries {
    return this.dictionaries;
  }

  /** Returns whether `entry` was for this table. Throws MalformedBytes if a committed entry cannot be decoded. */
  onEntry(entry: Entry): boolean {
    if (entry.type !== 'normal' || entry.data[0] !== ENTRY_KIND.dictionaries) return false;
    this.dictionaries = applyDictionaryCommand(this.dictionaries, decodeDictionaryCommand(entry.data));
    return true;
  }

  /** Restores the state of a snapshot or, without a snapshot, the initial state. Throws MalformedBytes. */
  restore(snapshot: Snapshot | 'unavailable'): void {
    const none = snapshot === 'unavailable' || snapshot.metadata.index === 0;
    this.dictionaries = none ? NO_DICTIONARIES : decodeDescription(snapshot.data).dictionaries;
  }
}

/** The cluster map as applied on this node, built from committed entries and snapshots. It stays empty in raft mode. */
export class MapTable {
  private map: ClusterMap = EMPTY_MAP;

  /** The current map, as an immutable value. */
  get current(): ClusterMap {
    return this.map;
  }

  /**
   * Applies `entry` if it belongs to this table, and returns whether it does.
   * @throws MalformedBytes if a committed entry cannot be decoded.
   */
  onEntry(entry: Entry): boolean {
    if (entry.type !== 'normal' || entry.data[0] !== ENTRY_KIND.map) return false;
    this.map = applyMapCommand(this.map, decodeMapCommand(entry.data), entry.index);
    return true;
  }

  /**
   * Restores the state from a snapshot, or resets it to the initial state if there is none.
   * @throws MalformedBytes
   */
  restore(snapshot: Snapshot | 'unavailable'): void {
    const none = snapshot === 'unavailable' || snapshot.metadata.index === 0;
    this.map = none ? EMPTY_MAP : decodeDescription(snapshot.data).map;
  }
}

/** The users as applied on this node, built from committed entries and snapshots. See cluster/users/users.ts. */
export class UserTable {
  private users: Users = NO_USERS;
  private index = 0;

  /** The current users, as an immutable value. */
  get current(): Users {
    return this.users;
  }

  /** The log index of the last user command, or of a later snapshot. */
  get lastIndex(): number {
    return this.index;
  }

  /**
   * Applies `entry` if it belongs to this table, and returns whether it does.
   * @throws MalformedBytes if a committed entry cannot be decoded.
   */
  onEntry(entry: Entry): boolean {
    if (entry.type !== 'normal' || entry.data[0] !== ENTRY_KIND.users) return false;
    this.users = applyUserCommand(this.users, decodeUserCommand(entry.data));
    this.index = entry.index;
    return true;
  }

  /**
   * Restores the state from a snapshot, or resets it to the initial state if there is none.
   * @throws MalformedBytes
   */
  restore(snapshot: Snapshot | 'unavailable'): void {
    const none = snapshot === 'unavailable' || snapshot.metadata.index === 0;
    this.users = none ? NO_USERS : decodeDescription(snapshot.data).users;
    this.index = none ? 0 : snapshot.metadata.index;
  }
}
