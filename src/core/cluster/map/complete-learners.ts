/**
 * This module finds the learners that may be promoted: those that every relevant primary has declared complete in the
 * group's current epoch (docs/internals/replication.md, I6).
 */
import { declares, positionsToDeclare } from './apply-map-command.js';
import type { Group, GroupMember, JoiningMember } from './cluster-map.js';
import type { AttributedDeclaration } from './map-commands.js';
import { isMemberAlive, type Observations } from './observations.js';

export interface CompleteLearner {
  readonly learner: JoiningMember;
  /** One declaration from each relevant primary. */
  readonly declarations: readonly AttributedDeclaration[];
}

/** Returns the complete learners that still send heartbeats and whose attempt no node reports as broken. */
export function completeLearners(group: Group, k: number, observed: Observations): readonly CompleteLearner[] {
  return declaredLearners(group, k, observed).filter(({ learner }) => learner.orphans === undefined);
}

/** Like `completeLearners`, but includes the attempts with orphans, which only a rollback promotes (I62). */
export function declaredLearners(group: Group, k: number, observed: Observations): readonly CompleteLearner[] {
  if (group.joining.length === 0) return [];
  const declared = declarationsFor(group, observed);
  return group.joining.flatMap((learner) => {
    if (!isMemberAlive(observed, learner) || isBroken(observed, group, learner)) return [];
    const needed = positionsToDeclare(group, k, learner).map((position) =>
      declared.find((declaration) => declares(declaration, group, position, learner)),
    );
    const declarations = needed.filter((declaration) => declaration !== undefined);
    return declarations.length < needed.length ? [] : [{ learner, declarations }];
  });
}

/** Returns whether the learner, or a member that it learns from, reports that this attempt can no longer succeed. */
export function isBroken({ nodes }: Observations, group: Group, learner: JoiningMember): boolean {
  return [learner, ...group.inSync].some(({ nodeId, incarnation }) => {
    const node = nodes.get(nodeId);
    if (node?.incarnation !== incarnation) return false;
    return node.heartbeat.brokenJoins.some(
      ({ group: id, joinIndex }) => id === group.id && joinIndex === learner.joinIndex,
    );
  });
}

/** Returns all nodes' declarations about the group's learners, each attributed to its author. */
function declarationsFor(group: Group, { nodes }: Observations): readonly AttributedDeclaration[] {
  return [...nodes.values()].flatMap(({ heartbeat }) => {
    const { nodeId, incarnation } = heartbeat;
    return heartbeat.declarations
      .filter((declaration) => declaration.group === group.id)
      .map((declaration) => ({ ...declaration, by: { nodeId, incarnation } satisfies GroupMember }));
  });
}
