/**
 * Commands that change the cluster map, planned by the Raft leader (map-planner.ts) and carried by Raft.
 *
 * I3: every command carries the epochs, incarnations and join indexes that it was planned from; they are checked again when it is
 * applied, and if any differs it has no effect.
 */
import type { Incarnation, NodeId } from '../../base/ids.js';
import type { GroupMember } from './cluster-map.js';

/** `by`, primary of `position` in `epoch`, holds a learner to be complete (docs/internals/replication.md, I6). */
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

/** `heir`, a newer life of the node of `member`, has all that this one held of a group. */
export interface Succession {
  readonly member: GroupMember;
  readonly heir: Incarnation;
}

/** In a cold start, for the epoch of a group that does not begin empty: enough of it is on disks. From cluster version 5 on. */
export const SPARED = 0;

export type MapCommand =
  /** The first of a cluster: all members in sync, epoch 1. Without effect when there are groups. */
  | {
      readonly type: 'create-groups';
      readonly k: number;
      readonly m: number;
      /** Holders of each group, n of them. */
      readonly groups: readonly (readonly NodeId[])[];
      /** The process life of every holder. */
      readonly members: readonly GroupMember[];
    }
  /** `member` leaves the in-sync set: a new epoch. Never leaves fewer than k in sync. */
  | {
      readonly type: 'remove';
      readonly group: number;
      readonly epoch: number;
      readonly member: GroupMember;
      /** The member leaves to shut down, and is listed as a former member (I35). From cluster version 7 on. */
      readonly keepsCopy?: true;
    }
  /** These former members are no longer listed (I35). The epoch stays. From cluster version 7 on. */
  | {
      readonly type: 'forget-former';
      readonly group: number;
      readonly epoch: number;
      readonly members: readonly GroupMember[];
    }
  /** A new epoch with the same members: the answer to letting go when none may leave. */
  | { readonly type: 'renew'; readonly group: number; readonly epoch: number }
  /** `member` begins to learn, in place of an earlier attempt of its node. No new epoch. */
  | {
      readonly type: 'join';
      readonly group: number;
      readonly epoch: number;
      readonly member: GroupMember;
      /** joinIndex of the attempt of that node that it replaces; 0: there is none. */
      readonly replaces: number;
    }
  /**
   * The place at `position` begins to move to `member`, which has none in the group: it learns while the holder stays in sync, and takes
   * its place with its promotion. Only while all are in sync and nobody learns. No new epoch.
   */
  | {
      readonly type: 'begin-move';
      readonly group: number;
      readonly epoch: number;
      readonly position: number;
      readonly member: GroupMember;
    }
  /** A learner is given up. No new epoch. */
  | {
      readonly type: 'stop-joining';
      readonly group: number;
      readonly member: GroupMember;
      readonly joinIndex: number;
    }
  /**
   * A learner that all primaries concerned have declared complete in this epoch comes in sync: a new epoch. If it is a newcomer, whose
   * place it takes leaves in the same step.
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
   * Every in-sync incarnation of every group has been succeeded by a newer one of its node: all groups begin empty, all
   * members in sync, under a new epoch, with lossGeneration + 1, behind the version floor.
   */
  | {
      readonly type: 'cold-start';
      /** By group; or SPARED. */
      readonly epochs: readonly number[];
      readonly members: readonly GroupMember[];
    }
  /** I29: heirs are in sync in the place of members, in the same roles: a new epoch. From cluster version 5 on. */
  | {
      readonly type: 'resume';
      readonly group: number;
      readonly epoch: number;
      /** From cluster version 7 on, a departed member may be succeeded as well (I35). */
      readonly successions: readonly Succession[];
      /** The former members afterwards, each of which is in sync or listed before. Left out: the list stays. From cluster version 7 on. */
      readonly former?: readonly GroupMember[];
    }
  /**
   * I32: heirs whose journals lack the last moments are the only ones in sync, with lossGeneration + 1. Whoever else was is out, alive or not.
   * From cluster version 5 on.
   */
  | {
      readonly type: 'undo';
      readonly group: number;
      readonly epoch: number;
      readonly successions: readonly Succession[];
    }
  /**
   * A loss is declared: too few of those in sync can come back for anything to be rebuilt from them, or, with all of them among the
   * `survivors`, something that they hold is damaged beyond that. A new epoch with
   * lossGeneration + 1, in which `survivors` stay with what they hold. The others are out, and whoever was learning begins again. A
   * data position whose holder is lost gets an acting primary among the surviving parity holders, who know its index; where there
   * is none it begins empty at `beginners`, the living process of its holder, behind the version floor.
   */
  | {
      readonly type: 'accept-loss';
      readonly group: number;
      readonly epoch: number;
      readonly survivors: readonly GroupMember[];
      readonly beginners: readonly GroupMember[];
    }
  /**
   * `by`, who has none in the group, gets the place of `holder`, which was taken out of the cluster or is away for too long. Only while that one is neither in sync nor
   * joining: nobody leads or backs anything by that place then, so no configuration changes, and there is no new epoch. `by` then joins
   * like a holder that comes back with nothing.
   */
  | {
      readonly type: 'replace-holder';
      readonly group: number;
      readonly epoch: number;
      readonly holder: NodeId;
      readonly by: NodeId;
    }
  /** Somebody has taken note of the losses of a group up to this generation. No new epoch. */
  | { readonly type: 'acknowledge-loss'; readonly group: number; readonly lossGeneration: number };
