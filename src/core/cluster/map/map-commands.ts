/**
 * This module defines the commands that change the cluster map. The Raft leader plans them (map-planner.ts), and Raft
 * replicates them.
 *
 * I3: every command carries the epochs, incarnations and join indexes that it was planned from. They are checked again
 * when it is applied, and if any differs, the command has no effect.
 */
import type { Incarnation, NodeId } from '../../../base/ids.js';
import type { GroupMember, Migration } from './cluster-map.js';

/**
 * A statement by the primary of `position` in `epoch` (`by`, once attributed) that a learner is complete
 * (docs/internals/replication.md, I6).
 */
export interface Declaration {
  readonly group: number;
  readonly position: number;
  readonly epoch: number;
  readonly learner: GroupMember;
  readonly joinIndex: number;
}

export interface AttributedDeclaration extends Declaration {
  readonly by: GroupMember;
}

/**
 * States that `successor`, a newer incarnation of the node of `member`, has everything that the member held of a group.
 */
export interface Succession {
  readonly member: GroupMember;
  readonly successor: Incarnation;
}

/**
 * In a cold start, this replaces the epoch of a group that does not restart empty because enough of it is on disk.
 */
export const SKIPPED_EPOCH = 0;

/** The attempts that a rollback promotes, and their declarations for the partitions that are not orphaned. */
export interface RollBack {
  readonly joinIndexes: readonly number[];
  readonly declarations: readonly AttributedDeclaration[];
}

/** The commands of a reshape (docs/internals/reshaping.md). */
export type ReshapeCommand =
  /** Applies only to the map with that `ReshapeHistory.version`, and while no other reshape is in progress. */
  | {
      readonly type: 'begin-reshape';
      readonly version: number;
      readonly k: number;
      readonly m: number;
      /** The n holders of each new group. */
      readonly holders: readonly (readonly NodeId[])[];
    }
  /** Exchanges the two shapes of the reshape that leads to `layout`. */
  | { readonly type: 'cancel-reshape'; readonly layout: number }
  /** Creates the next group of that shape, empty and with these members in position order. */
  | {
      readonly type: 'begin-migration';
      readonly target: number;
      readonly layout: number;
      readonly members: readonly GroupMember[];
      /** The holders that groups may lack (I73). */
      readonly absent?: readonly NodeId[];
    }
  | {
      readonly type: 'advance-migration';
      readonly target: number;
      readonly step: number;
      readonly phase: Migration['phase'];
    }
  /** Drops the target. */
  | { readonly type: 'abort-migration'; readonly target: number }
  /** Gives the target its slots. The primary of every source has reported the fence of that step. */
  | { readonly type: 'switch-slots'; readonly target: number; readonly step: number };

/** The commands that list a planned restart (I144). They change no epoch. */
export type RestartCommand =
  /** Applies only while that incarnation is a member or learner of some group. */
  | { readonly type: 'begin-restart'; readonly member: GroupMember; readonly graceMs: number }
  | { readonly type: 'end-restart'; readonly member: GroupMember };

export type MapCommand =
  | RestartCommand
  | ReshapeCommand
  /**
   * The first command of a cluster. It creates the groups in epoch 1 with all members in sync, and has no effect if
   * groups exist.
   */
  | {
      readonly type: 'create-groups';
      readonly k: number;
      readonly m: number;
      /** The n holders of each group. */
      readonly groups: readonly (readonly NodeId[])[];
      /** The incarnation of every holder. */
      readonly members: readonly GroupMember[];
    }
  /** Removes `member` from the in-sync set and starts a new epoch. Never leaves fewer than k members in sync. */
  | {
      readonly type: 'remove';
      readonly group: number;
      readonly epoch: number;
      readonly member: GroupMember;
      /** The member leaves to shut down, and is listed as a former member (I35). */
      readonly keepsCopy?: true;
    }
  /** Removes these former members from the list (I35). The epoch is unchanged. */
  | {
      readonly type: 'forget-former';
      readonly group: number;
      readonly epoch: number;
      readonly members: readonly GroupMember[];
    }
  /** Starts a new epoch with the same members. It is used when a member has let go but none may be removed. */
  | { readonly type: 'renew'; readonly group: number; readonly epoch: number }
  /** Makes `member` a learner, replacing any earlier attempt by its node. The epoch is unchanged. */
  | {
      readonly type: 'join';
      readonly group: number;
      readonly epoch: number;
      readonly member: GroupMember;
      /** The joinIndex of the node's earlier attempt that this one replaces, or 0 if there is none. */
      readonly replaces: number;
      /** See JoiningMember. */
      readonly orphans?: readonly number[];
    }
  /**
   * Starts moving the shard position `position` to `member`, which has none in the group. It is a learner while the
   * holder stays in sync, and takes over the position when promoted. Applies only while all holders are in sync and
   * there is no learner. The epoch is unchanged.
   */
  | {
      readonly type: 'begin-move';
      readonly group: number;
      readonly epoch: number;
      readonly position: number;
      readonly member: GroupMember;
    }
  /** Abandons a learner. The epoch is unchanged. */
  | {
      readonly type: 'stop-joining';
      readonly group: number;
      readonly member: GroupMember;
      readonly joinIndex: number;
    }
  /**
   * Promotes a learner that all relevant primaries have declared complete in this epoch, and starts a new epoch. If the
   * learner is a newcomer, the holder that it replaces leaves in the same step.
   */
  | {
      readonly type: 'promote';
      readonly group: number;
      readonly epoch: number;
      readonly member: GroupMember;
      readonly joinIndex: number;
      readonly declarations: readonly AttributedDeclaration[];
    }
  | { readonly type: 'raise-floor'; readonly group: number; readonly versionFloor: number }
  /**
   * Applies when every in-sync incarnation of every group has been succeeded by a newer one of its node. All groups
   * restart empty above the version floor, with all members in sync, a new epoch and lossGeneration + 1.
   */
  | {
      readonly type: 'cold-start';
      /** The epoch of each group, or SPARED. */
      readonly epochs: readonly number[];
      readonly members: readonly GroupMember[];
    }
  /**
   * I29: successors replace members in the in-sync set, in the same roles and in a new epoch.
   */
  | {
      readonly type: 'resume';
      readonly group: number;
      readonly epoch: number;
      /** A departed member may be succeeded as well (I35). */
      readonly successions: readonly Succession[];
      /**
       * The former members afterwards, each of which was in sync or listed before. If it is omitted, the list is
       * unchanged.
       */
      readonly former?: readonly GroupMember[];
    }
  /**
   * I32: successors whose journals lack the latest writes become the only in-sync members, with lossGeneration + 1. All
   * other members are removed, even if alive.
   */
  | {
      readonly type: 'undo';
      readonly group: number;
      readonly epoch: number;
      readonly successions: readonly Succession[];
    }
  /**
   * Declares a loss. Either too few in-sync members can return to rebuild anything, or all of them are among the
   * `survivors` but some of their data is damaged beyond repair.
   *
   * Starts a new epoch with lossGeneration + 1, in which `survivors` keep their data. The other members are removed,
   * and learners start over. A data position whose holder is lost gets an acting primary among the surviving parity
   * holders, which have its index. If there is none, the position restarts empty above the version floor at
   * `emptyMembers`, the live process of its holder.
   */
  | {
      readonly type: 'accept-loss';
      readonly group: number;
      readonly epoch: number;
      readonly survivors: readonly GroupMember[];
      readonly emptyMembers: readonly GroupMember[];
      /** I62: these learners come in sync, and their orphans do not restart empty. */
      readonly rollBack?: RollBack;
    }
  /**
   * I61: removes all members but the `survivors`, which are fewer than k and include a parity holder. It starts a new
   * epoch, and declares no loss.
   */
  | {
      readonly type: 'salvage';
      readonly group: number;
      readonly epoch: number;
      readonly survivors: readonly GroupMember[];
    }
  /**
   * Gives the shard position of `holder`, which was removed from the cluster or has been down for too long, to `by`,
   * which has none in the group. Applies only while `holder` is neither in sync nor joining. The position then has no
   * primary or replica role, so the configuration and the epoch are unchanged. `by` then joins like a holder that
   * returns empty.
   */
  | {
      readonly type: 'replace-holder';
      readonly group: number;
      readonly epoch: number;
      readonly holder: NodeId;
      readonly by: NodeId;
    }
  /** An operator has acknowledged the group's losses up to this generation. The epoch is unchanged. */
  | { readonly type: 'acknowledge-loss'; readonly group: number; readonly lossGeneration: number };
