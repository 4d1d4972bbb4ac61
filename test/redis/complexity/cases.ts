/**
 * Lists requests by the complexity that Redis documents for them, in the size of their largest key.
 *
 * `$name` is a key with that fixture, which cases share. `!name` is a private one, for a case that destroys it. `#` is
 * the number of an element near the middle that no case has used, and `#+5` adds to it. Semicolons separate commands.
 */

const lines = (text: string): readonly string[] => text.trim().split(/\s*(?:\n| \| )\s*/);

/** O(1) or O(log N), with a result of constant size. */
export const SUBLINEAR: readonly string[] = lines(`
  set !missing v | setnx $string v | setex !missing 900 v | psetex !missing 900000 v | getset $number 1
  mset !missing v !missing v | msetnx $string v !missing v | msetex 2 !missing v !missing v ex 900
  incr $number | decr $number | incrby $number 2 | decrby $number 2 | incrbyfloat $number 1
  set !string v | strlen $string | append $string v | append $long v
  getrange $string 100 110 | getrange $long -10 -1 | substr $string 100 110 | setrange $string 100 v | setrange $long 100 v
  getbit $string 1# | getbit $long 1# | setbit $string 800 1; setbit $string 800 0 | setbit $long 800 1; setbit $long 800 0
  bitcount $string 100 110 | bitpos $string 1 | bitpos $long 0 100 | bitfield $string incrby u8 800 1
  bitfield $long get u8 80 incrby u8 8000 1 | bitfield_ro $string get u8 800

  hset $hash e# 2 | hmset $hash e# 2 | hsetnx $hash new# 1 | hget $hash e# | hmget $hash e# e#+1 | hdel $hash e#
  hexists $hash e# | hlen $hash | hstrlen $hash e# | hscan $hash 0 count 10 | hincrby $hash e# 1
  hincrbyfloat $hash e# 1 | hrandfield $hash | hrandfield $hash 5 withvalues | hrandfield $hash -5
  hexpire $expiring 8000 fields 1 e# | hpexpire $expiring 8000000 fields 1 e# | hexpire !hash 8000 fields 1 e#
  hexpireat $expiring 9000000000 fields 1 e# | hpexpireat $expiring 9000000000000 fields 1 e#
  httl $expiring fields 1 e# | hpttl $expiring fields 1 e# | hexpiretime $expiring fields 1 e#
  hpexpiretime $expiring fields 1 e# | hpersist $expiring fields 1 e# | hgetex $expiring ex 8000 fields 1 e#
  hsetex $expiring ex 8000 fields 1 e# 2 | hgetdel $expiring fields 1 e# | hlen $expiring | hget $expiring e#
  hset $expiring e# 2 | hrandfield $expiring

  sadd $set new# | srem $set e# | sismember $set e# | smismember $set e# e#+1 | scard $set | sscan $set 0 count 10
  srandmember $set | srandmember $set 5 | srandmember $set -5 | spop $set | spop $set 5 | smove $set $set new#
  sadd $set moved#; smove $set $set moved# | sadd $set new#; srandmember $set | spop $set; spop $set
  sinter $set $fewset | sinterstore !missing $set $fewset | sintercard 2 $set $fewset | sintercard 2 $set $set limit 5
  sdiff $fewset $set | sdiffstore !missing $fewset $set | sinter $set $missing | sdiff $missing $set

  zcard $zset | zscore $zset e# | zmscore $zset e# e#+1 | zscan $zset 0 count 10 | zadd $zset # new# | zincrby $zset 7 e#
  zrem $zset e# | zrank $zset e# | zrevrank $zset e# | zpopmin $zset | zpopmax $zset 2 | zmpop 2 $missing $zset min
  bzpopmin $missing $zset 1 | bzpopmax $zset 1 | bzmpop 1 2 $missing $zset max | zrandmember $zset | zrandmember $zset 5
  zrandmember $zset -5 | zrange $zset # #+5 | zrange $zset # +inf byscore limit 0 5 | zrevrange $zset 0 5
  zrangebyscore $zset -inf +inf limit 0 5 | zrevrangebyscore $zset +inf -inf limit 0 5
  zrangebylex $lex [e# + limit 0 5 | zrevrangebylex $lex + - limit 0 5 | zrangestore !missing $zset # #+5
  zcount $zset 10 # | zlexcount $lex - [e# | zremrangebyrank $zset 60 61 | zremrangebyscore $zset # #
  zremrangebyscore !zset 10 +inf | zremrangebylex $lex [e# [e# | zinter 2 $zset $fewzset | zinter 2 $set $fewzset withscores
  zinterstore !missing 2 $fewzset $zset | zintercard 2 $zset $fewzset | zintercard 2 $zset $zset limit 5
  zdiff 2 $fewzset $zset | zdiff 2 $fewzset $set | zdiffstore !missing 2 $fewzset $zset

  geoadd $geo 5 5 new# | geopos $geo e# | geohash $geo e# | geodist $geo e# e#+1
  geosearch $geo fromlonlat 0.5 0 byradius 1 km | geosearch $geo frommember e00050 bybox 1 1 km
  geosearch $geo fromlonlat 0.5 0 byradius 500 km count 5 any | geosearchstore !missing $geo fromlonlat 0.5 0 byradius 1 km
  georadius $geo 0.5 0 1 km | georadius_ro $geo 0.5 0 1 km | georadiusbymember $geo e00050 1 km
  georadiusbymember_ro $geo e00050 1 km

  llen $list | lindex $list 1 | lrange $list 0 5 | lrange $list -5 -1 | lset $list -2 v | lpush $list a b | rpush $list a b
  lpushx $list a | rpushx $list a | lpop $list | rpop $list 2 | linsert $list before e00020 v | lpos $list e00020
  lpos $list none maxlen 10 | rpush $list last#; lpos $list last# rank -1 | lpush $list first#; lrem $list 1 first#
  rpush $list last#; lrem $list -1 last# | lmove $list $list left right | rpoplpush $list $list | ltrim $list 1 -2
  lmpop 2 $missing $list left | blpop $missing $list 1 | brpop $list 1 | blmove $list $list left right 1
  brpoplpush $list $list 1 | blmpop 1 2 $missing $list right | sort $fewlist by none* | sort $list by nosort limit 0 5
  sort $zset by nosort limit 0 5

  xlen $stream | xadd $stream * f v | xrange $stream # + count 5 | xrevrange $stream + - count 5 | xdel $stream #-0
  xsetid !stream 9999999-0 | xtrim $stream minid 5 | xadd $stream minid 10 * f v | xread count 5 streams $stream #
  xdelex $group ids 1 #-0 | xreadgroup group g c count 2 streams $group > | xreadgroup group g c count 5 streams $group 0
  xack $group g #-0 | xackdel $group g ids 1 #-0 | xpending $group g | xpending $group g - + 5
  xclaim $group g d 0 #-0 | xpending $group g - + 5 d | xreadgroup group g d count 5 streams $group 0
  xautoclaim $group g d 0 # count 2 | xautoclaim $group g d 99999999 0 count 2 | xgroup create $group g# $
  xgroup createconsumer $group g c# | xgroup create $group h# 0; xgroup setid $group h# # | xinfo stream $group
  xgroup createconsumer $group g x#; xgroup delconsumer $group g x# | xinfo groups $group | xinfo consumers $group g
  xinfo stream $group full count 5

  exists $string $set | touch $string $set | type $string | type $zset | ttl $string | pttl $hash | expiretime $list
  pexpiretime $long | expire $set 9000; persist $set | expire $string 9000; persist $string | pexpire $long 9000000
  expireat $zset 9000000000 | pexpireat $list 9000000000000 | unlink !set | unlink !long | del !string | delex !string
  object encoding $zset | object encoding $string | object encoding $set | object encoding $hash | memory usage $zset
  memory usage $string | move !set 1
  watch $set $string; unwatch | eval return(redis.call('scard',KEYS[1])+redis.call('strlen',KEYS[2])) 2 $set $string
`);

/** O(N) or O(N log N). A HyperLogLog is here because it grows until it is dense. */
export const LINEAR: readonly string[] = lines(`
  get $string | mget $string $string | getex $string persist | getdel !string | digest $string | delifeq $string v
  bitcount $string | bitop xor !missing $string $string | lcs $string $number len | dump $set | restore !missing 0 DUMPED
  pfadd $hll new# | pfcount $hll | pfcount $hll $hll | pfmerge !missing $hll $hll | pfdebug encoding $hll
  hgetall $hash | hkeys $hash | hvals $hash | smembers $set | sunion $set $fewset | sunionstore !missing $set $fewset
  sinter $set $set | sdiff $set $fewset | zunion 2 $zset $fewzset | zunionstore !missing 2 $zset $fewzset
  zrange $zset 0 -1 | zremrangebyrank !zset 0 99 | lrange $list 0 -1 | lrem $list 0 none | lindex $list #
  sort $list alpha limit 0 5 | sort_ro $set alpha limit 0 5 | xrange $stream - + | copy $set !missing | del !set
`);

/** O(1) in Redis, and here only within a partition. */
export const LINEAR_ACROSS_PARTITIONS: readonly string[] = lines('rename !set !missing | renamenx !list !missing');

/** O(1) in Redis, but never here. */
export const LINEAR_UNLIKE_REDIS: readonly string[] = lines(
  'rename !string !missing | renamenx !string !missing | move !string 1',
);

/** A document is read and written whole, whatever the path selects. */
export const ON_DOCUMENTS: readonly string[] = lines(`
  json.get $json $.n; json.type $json; json.strlen $json $.s; json.arrlen $json $.a; json.arrindex $json $.a 1
  json.objkeys $json; json.objlen $json; json.resp $json $.a; json.debug memory $json | json.mget $json $json $.n
  json.set $json $.x 1; json.del $json $.x; json.merge $json $.x 1; json.clear $json $.x; json.forget $json $.x
  json.mset $json $.n 1 $json $.n 1 | json.toggle $json $.b; json.numincrby $json $.n 1; json.nummultby $json $.n 1
  json.strappend $json $.s "x"; json.arrappend $json $.a 1; json.arrinsert $json $.a 0 1; json.arrpop $json $.a
  json.arrtrim $json $.a 0 1
`);

/** The commands that have no case, by the reason. */
export const WITHOUT_CASE: Readonly<Record<string, string>> = {
  'touches no data': `discard hello auth ping echo select quit reset readonly readwrite asking client cluster latency
    monitor slowlog role wait waitaof module lastsave replconf subscribe unsubscribe psubscribe punsubscribe ssubscribe
    sunsubscribe publish spublish pubsub info command config time acl script function`,
  'runs the other cases': 'multi exec',
  'runs like EVAL': 'evalsha eval_ro evalsha_ro fcall fcall_ro',
  'depends on the number of keys, not on their size': 'scan keys randomkey dbsize flushdb flushall swapdb',
  'copies all data, as in Redis': 'save bgsave sync',
};
