/** Defines what a node reports to the program that runs it. */
import type { EccReport } from '../actors/data/data-plane.js';
import type { DcacheError } from '../base/errors.js';
import type { ClusterView } from '../core/cluster/view.js';

export interface NodeListener {
  /**
   * Called when the cluster view changes or, in ecc mode, the map. It is called again when a node that had not caught
   * up has, or one that had no lease gets one.
   * @param ecc Undefined in raft mode.
   * @param isCaughtUp Whether the node has applied what was committed when it started. Until then the map is an old one.
   */
  onView(view: ClusterView, ecc: EccReport | undefined, isCaughtUp: boolean): void;
  /** Reports why the node cannot participate; it keeps trying. Undefined means that the obstacle is gone. */
  onObstacle(message: string | undefined): void;
  /**
   * Called on a restart request, after which the node should be stopped. Provided only if a supervisor restarts the
   * node when it exits.
   */
  readonly onRestartAsked?: () => void;
  /** Called on `cluster stop`, after which the node should be stopped along with all others. */
  readonly onStopAsked?: () => void;
  /** Returns why another worker of this machine is not ready, if any. */
  readonly machineProblem?: () => string | undefined;
  /** Reports the progress of slow steps during startup or shutdown. */
  readonly onProgress?: (line: string) => void;
  /** Called when the node has failed and is stopping by itself. */
  onFailure(error: DcacheError): void;
}
