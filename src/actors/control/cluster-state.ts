/**
 * What the log says of the cluster, as far as it has been committed here: the list of nodes, the configuration in force, the
 * cluster id, the users, the dictionaries and, in ecc mode, the cluster map. Fed by the Raft state machine in the order of the log, and told to those who depend on it: the node's identity and the
 * history from which snapshots are described.
 */
import { ENTRY_KIND } from '../../base/entry-kind.js';
import { applyMapCommand } from '../../cluster/map/apply-map-command.js';
import { type ClusterMap, EMPTY_MAP } from '../../cluster/map/cluster-map.js';
import { applyDictionaryCommand, type Dictionaries, NO_DICTIONARIES } from '../../cluster/dictionaries/dictionaries.js';
import { decodeDictionaryCommand } from '../../cluster/dictionaries/dictionary-codec.js';
import { decodeMapCommand } from '../../cluster/map/map-codec.js';
import { decodeUserCommand } from '../../cluster/users/user-codec.js';
import { applyUserCommand, NO_USERS, type Users } from '../../cluster/users/users.js';
import type { ConfChangeV2 } from '../../raft/conf-change.js';
import type { RaftLog } from '../../raft/log-store.js';
import { type ConfState, EMPTY_CONF_STATE, type Entry, type Snapshot } from '../../raft/types.js';
import type { ClusterIdentity } from './membership/cluster-identity.js';
import type { ControlEvent } from './events.js';
import { MemberTable } from './membership/member-table.js';
import { decodeDescription } from './snapshots/snapshot-description.js';
import type { SnapshotKeeper } from './snapshots/snapshot-keeper.js';

export interface ClusterStateDeps {
  readonly log: RaftLog;
  readonly identity: ClusterIdentity;
  readonly snapshots: SnapshotKeeper;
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

  /** Takes the state with which the log begins. Returns the index that it is of. */
  begin(): number {
    const { log } = this.deps;
    const snapshot = log.snapshot();
    this.configuration = log.initialState().confState;
    this.restoreTables(snapshot);
    this.restore();
    return snapshot === 'unavailable' ? 0 : snapshot.metadata.index;
  }

  onEntry(entry: Entry): void {
    if (this.members.onEntry(entry)) this.belongToCluster();
    else if (this.dictionaries.onEntry(entry)) this.publishDictionaries(entry.index);
    else if (!this.map.onEntry(entry) && !this.users.onEntry(entry)) return;
    this.onConfiguration(entry.index);
  }

  onMembership(change: ConfChangeV2, confState: ConfState, entry: Entry): void {
    this.configuration = confState;
    this.members.onMembershipChange(change);
    this.onConfiguration(entry.index);
  }

  /** A snapshot has been received and takes the place of the whole state. */
  onSnapshot(snapshot: Snapshot): void {
    this.configuration = snapshot.metadata.confState;
    this.restoreTables(snapshot);
    this.belongToCluster();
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

  /** Before what is read with them, and after what was written without them. */
  private publishDictionaries(index: number): void {
    this.deps.emit({ type: 'dictionaries', index, dictionaries: this.dictionaries.current });
  }

  private belongToCluster(): void {
    if (this.members.clusterId !== undefined) this.deps.identity.belongTo(this.members.clusterId);
  }

  private onConfiguration(index: number): void {
    this.remember(index);
    this.deps.onChanged();
  }

  private remember(index: number): void {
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

  /** The data side is to begin with the file of the log's snapshot. */
  private restore(): void {
    const { log, snapshots } = this.deps;
    const snapshot = log.snapshot();
    const index = snapshot === 'unavailable' ? 0 : snapshot.metadata.index;
    this.remember(index);
    const file = snapshots.currentFile();
    if (snapshot === 'unavailable' || file === undefined) return;
    snapshots.onRestore(file.name, index);
    this.deps.emit({ type: 'restore', file, index, term: snapshot.metadata.term });
  }
}

/** The dictionaries as this node has applied them, fed from committed entries and snapshots. See cluster/dictionaries/dictionaries.ts. */
class DictionaryTable {
  private dictionaries: Dictionaries = NO_DICTIONARIES;

  /** As they are now; that does not change afterwards. */
  get current(): Dictionaries {
    return this.dictionaries;
  }

  /** Whether `entry` was for this table. Throws MalformedBytes for a committed entry that cannot be read. */
  onEntry(entry: Entry): boolean {
    if (entry.type !== 'normal' || entry.data[0] !== ENTRY_KIND.dictionaries) return false;
    this.dictionaries = applyDictionaryCommand(this.dictionaries, decodeDictionaryCommand(entry.data));
    return true;
  }

  /** Takes the state of a snapshot; of none at all, the state before the first entry. Throws MalformedBytes. */
  restore(snapshot: Snapshot | 'unavailable'): void {
    const none = snapshot === 'unavailable' || snapshot.metadata.index === 0;
    this.dictionaries = none ? NO_DICTIONARIES : decodeDescription(snapshot.data).dictionaries;
  }
}

/** The cluster map as this node has applied it, fed from committed entries and snapshots. Stays empty in raft mode. */
export class MapTable {
  private map: ClusterMap = EMPTY_MAP;

  /** As it is now; it does not change afterwards. */
  get current(): ClusterMap {
    return this.map;
  }

  /** Whether `entry` was for this table. Throws MalformedBytes for a committed entry that cannot be read. */
  onEntry(entry: Entry): boolean {
    if (entry.type !== 'normal' || entry.data[0] !== ENTRY_KIND.map) return false;
    this.map = applyMapCommand(this.map, decodeMapCommand(entry.data), entry.index);
    return true;
  }

  /** Takes the state of a snapshot; of none at all, the state before the first entry. Throws MalformedBytes. */
  restore(snapshot: Snapshot | 'unavailable'): void {
    const none = snapshot === 'unavailable' || snapshot.metadata.index === 0;
    this.map = none ? EMPTY_MAP : decodeDescription(snapshot.data).map;
  }
}

/** The users as this node has applied them, fed from committed entries and snapshots. See cluster/users/users.ts. */
export class UserTable {
  private users: Users = NO_USERS;
  private index = 0;

  /** As they are now; that does not change afterwards. */
  get current(): Users {
    return this.users;
  }

  /** Of the last command, or of the snapshot that came after it. */
  get lastIndex(): number {
    return this.index;
  }

  /** Whether `entry` was for this table. Throws MalformedBytes for a committed entry that cannot be read. */
  onEntry(entry: Entry): boolean {
    if (entry.type !== 'normal' || entry.data[0] !== ENTRY_KIND.users) return false;
    this.users = applyUserCommand(this.users, decodeUserCommand(entry.data));
    this.index = entry.index;
    return true;
  }

  /** Takes the state of a snapshot; of none at all, the state before the first entry. Throws MalformedBytes. */
  restore(snapshot: Snapshot | 'unavailable'): void {
    const none = snapshot === 'unavailable' || snapshot.metadata.index === 0;
    this.users = none ? NO_USERS : decodeDescription(snapshot.data).users;
    this.index = none ? 0 : snapshot.metadata.index;
  }
}
