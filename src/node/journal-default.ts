/** Decides which persistence setting applies to a node (docs/operations/persistence.md). The module is pure. */
import { hasDefault } from '../core/cluster/founding-defaults.js';
import type { Persist } from '../core/cluster/membership/members.js';
import type { ClusterView } from '../core/cluster/view.js';

/** The registry entry that gives an upgraded cluster its journal. */
export const HAS_JOURNAL = 'journal-by-default';

type DefaultsView = Pick<ClusterView, 'foundingVersion' | 'registry' | 'persist'>;

/** Returns whether the node follows the default, which in its cluster is still `stop`. */
export function awaitsJournal(view: DefaultsView | undefined, flag: Persist | undefined): boolean {
  if ((view?.persist ?? flag) !== undefined) return false;
  if (hasDefault('journal', view?.foundingVersion)) return false;
  return view?.registry?.entries.some(([name]) => name === HAS_JOURNAL) !== true;
}

export function persistOf(view: DefaultsView | undefined, flag: Persist | undefined): Persist {
  return view?.persist ?? flag ?? (awaitsJournal(view, flag) ? 'stop' : 'everysec');
}
