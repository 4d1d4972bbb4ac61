/** Lists the fuzz targets: all parsers of external input. */
import { CLUSTER_TARGETS } from './targets/cluster-formats.js';
import { DATA_DIR_TARGETS } from './targets/data-folder.js';
import { FRAME_TARGETS } from './targets/frame-formats.js';
import { JSON_TARGETS } from './targets/json.js';
import { PROTOBUF_TARGETS } from './targets/protobuf.js';
import { REDIS_FILE_TARGETS } from './targets/redis-files.js';
import { REDIS_TARGETS } from './targets/redis.js';
import { STORE_TARGETS } from './targets/store-formats.js';
import { CLI_TARGETS, CONFIG_TARGETS } from './targets/texts.js';
import { GROUPS, type Target } from './target.js';

export const TARGETS: readonly Target[] = [
  ...CONFIG_TARGETS,
  ...CLI_TARGETS,
  ...FRAME_TARGETS,
  ...CLUSTER_TARGETS,
  ...STORE_TARGETS,
  ...DATA_DIR_TARGETS,
  ...PROTOBUF_TARGETS,
  ...REDIS_TARGETS,
  ...REDIS_FILE_TARGETS,
  ...JSON_TARGETS,
];

/** Returns the name for the command line, without spaces. */
export const flagOf = ({ name }: Target): string => name.replaceAll(' ', '-');

/** Returns the targets for a comma-separated list of groups and names, or an error message. */
export function chosen(only: string): readonly Target[] | string {
  const names = only.split(',');
  const isSelected = (target: Target): boolean => names.includes(target.group) || names.includes(flagOf(target));
  const known = [...GROUPS, ...TARGETS.map(flagOf)];
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) return `--only takes groups and names: ${known.join(', ')}. "${unknown}" is none.`;
  return TARGETS.filter(isSelected);
}
