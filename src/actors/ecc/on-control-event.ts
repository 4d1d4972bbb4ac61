/** Passes each event of the control side to the part of the shard store that it concerns. */
import { assertNever } from '../../base/assert.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import type { ClusterMap } from '../../core/cluster/map/cluster-map.js';
import type { ClusterView } from '../../core/cluster/view.js';
import type { Compression } from '../compression/compression.js';
import type { ControlEvent } from '../control/events.js';
import type { MapLog } from './map-log.js';
import type { StoreParts } from './open-groups.js';
import type { RoomRequests } from './room-requests.js';
import type { UnavailableGroups } from './unavailable-groups.js';

interface EventTargets extends Pick<StoreParts, 'router' | 'groups' | 'checkpoints' | 'leaving' | 'report'> {
  readonly compression: Compression;
  readonly mapLog: MapLog;
  readonly roomRequests: RoomRequests;
  readonly unavailableGroups: UnavailableGroups;
  onView(view: ClusterView): void;
  onMap(index: number, map: ClusterMap): void;
}

export function onControlEvent(store: EventTargets, event: ControlEvent): void {
  switch (event.type) {
    case 'view':
      return store.onView(event.view);
    case 'connection-refused':
    case 'discovery':
    case 'unreachable':
      return; // The node handles it.
    case 'obstacle':
      return store.router.onObstacle(event.message);
    case 'committed':
      return store.mapLog.onCommitted(event.entries);
    case 'restore':
      return store.mapLog.onRestore(event.index, event.term);
    case 'map':
      return store.onMap(event.index, event.map);
    case 'let-go':
      for (const { group, epoch } of event.groups) store.groups?.letGo(group, epoch);
      return store.report();
    case 'hand-over':
      for (const { group, epoch } of event.groups) store.groups?.handOver(group, epoch);
      return;
    case 'leave-refused':
      return store.leaving.onRefused();
    case 'unavailable-groups':
      store.unavailableGroups.onUnavailableGroups(event.unavailableGroups);
      return store.router.onUnavailableGroups();
    case 'awaiting-room':
      return store.roomRequests.onAwaitingRoom(event.groups);
    case 'snapshot-due':
      detach(store.mapLog.cut(), rethrow);
      return;
    case 'users':
      return; // The listeners handle it.
    case 'dictionaries':
      store.compression.onDictionaries(event.index, event.dictionaries);
      return store.checkpoints?.recordDictionaries();
    case 'health':
      return store.checkpoints?.onHealth(event.health);
    case 'proposed':
    case 'not-proposed':
    case 'read-ready':
    case 'read-refused':
    case 'replay-start':
    case 'replay':
      return; // The shard store makes no proposals, reads or replays.
    default:
      assertNever(event, 'control event');
  }
}
