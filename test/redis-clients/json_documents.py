"""Uses the JSON interface of redis-py. The arguments are the port and the protocol version."""
import sys

import redis

port, protocol = map(int, sys.argv[1:])
json = redis.Redis("127.0.0.1", port, protocol=protocol, decode_responses=True).json()


def expect(actual, expected):
    assert actual == expected, actual


expect(json.set("doc", "$", {"n": 2**53, "s": "é", "b": True, "a": [1]}), True)
expect(json.set("doc", "$.n", 2, nx=True), None)
expect(json.mset([("other", "$", {"n": 0})]), True)
expect(json.merge("other", "$", {"m": 1}), True)
expect(json.numincrby("doc", "$.n", 1), [2**53 + 1])
expect(json.mget(["doc", "other", "none"], "$.n"), [[2**53 + 1], [0], None])
expect(json.type("doc"), "object" if protocol == 2 else ["object"])
expect(json.toggle("doc", "$.b"), [0])
expect(json.strappend("doc", "x", "$.s"), [3])
expect(json.strlen("doc", ".s"), 3)
expect(json.arrappend("doc", "$.a", 2, {"x": None}), [3])
expect(json.arrinsert("doc", "$.a", 0, 0), [4])
expect(json.arrindex("doc", "$.a", 2), [2])
expect(json.arrpop("doc", ".a"), {"x": None})
expect(json.arrtrim("doc", "$.a", 1, 2), [2])
expect(json.arrlen("doc", "$.a"), [2])
expect(json.resp("doc", ".a"), ["[", 1, 2])
expect([json.objkeys("other"), json.objlen("other")], [["n", "m"], 2])
expect([json.clear("other"), json.debug("MEMORY", "other"), json.forget("other")], [1, 2, 1])
expect(json.pipeline().delete("doc", "$.b").get("doc").execute(), [1, {"n": 2**53 + 1, "s": "éx", "a": [1, 2]}])
print("passed")
