"""Reads a key through the cache of redis-py at one node, while it is changed at another."""
import sys
import time

import redis
from redis.cache import CacheConfig

reader = redis.Redis.from_url(sys.argv[1], protocol=3, cache_config=CacheConfig(), decode_responses=True)
writer = redis.Redis.from_url(sys.argv[2])
writer.set("cached", "old")
read = [reader.get("cached"), reader.get("cached")]
kept = reader.get_cache().size
writer.set("cached", "new")
# In raft mode the invalidation follows the writer's answer.
deadline = time.monotonic() + 300
while reader.get("cached") == "old" and time.monotonic() < deadline:
    pass
print(f"kept: {kept}, read: {' '.join([*read, reader.get('cached')])}")
