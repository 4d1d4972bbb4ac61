/** Presents the JSON commands as the module that has them in Redis, because libraries and tools look for it. */
import type { RedisClient } from '../../client/redis-client.js';
import type { Reply } from '../../resp/replies.js';

export const JSON_MODULE = 'ReJSON';
/** Stands for RedisJSON 2.8.0. */
const VERSION = 20_800;

const hasJson = ({ node }: RedisClient): boolean => node.serverMode !== 'sentinel';

/** Returns the list of MODULE LIST and HELLO. */
export function moduleList(client: RedisClient): Reply {
  const entries = Object.entries({ name: JSON_MODULE, ver: VERSION, path: '', args: [] });
  return hasJson(client) ? [{ type: 'map', entries }] : [];
}

/** Returns the section of INFO. */
export function moduleSection(client: RedisClient): Readonly<Record<string, string>> {
  const module = `name=${JSON_MODULE},ver=${VERSION},api=1,filters=0,usedby=[],using=[],options=[]`;
  return hasJson(client) ? { module } : {};
}
