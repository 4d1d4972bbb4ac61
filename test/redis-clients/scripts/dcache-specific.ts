/** Reply scripts for the cases in which dcache deliberately differs from Redis 7.0. */
import type { Scripts } from './script.js';

export const DCACHE_SPECIFIC: Scripts = {
  'keys of a database from 8 on are together': [
    ['SELECT 8', '+OK'],
    ['MSETNX a 1 b 2 c 3', ':1'],
    ['WATCH a b', '+OK'],
    ['MULTI', '+OK'],
    ['INCR b', '+QUEUED'],
    ['RENAME c d', '+QUEUED'],
    ['MGET a b c d', '+QUEUED'],
    ['EXEC', '*3 :3 +OK *4 $1 1 $1 3 $-1 $1 3'],
    ["EVAL return(redis.call('INCR',KEYS[1])+redis.call('GET',KEYS[2])) 2 a b", ':5'],
    ['CONFIG GET databases', '*2 $9 databases $2 16'],
    ['FLUSHDB', '+OK'],
    ['DBSIZE', ':0'],
  ],
  'names have a byte at least': [
    ["SET '' x", '-ERR the key is empty; a key has 1 to 65536 bytes'],
    ["GET ''", '$-1'],
  ],
  'what newer clients send first, and those of clusters': [
    ['CLIENT SETINFO LIB-NAME some-client', '+OK'],
    ['CLIENT SETINFO LIB-VER 1.2', '+OK'],
    ['CLIENT NO-TOUCH ON', '+OK'],
    ['CLIENT NO-TOUCH OFF', '+OK'],
    ['WAITAOF 0 0 -1', '-ERR timeout is negative'],
    ['READONLY', '+OK'],
    ['READWRITE', '+OK'],
    ['ASKING', '+OK'],
    ['CLIENT MAINT_NOTIFICATIONS ON', "-ERR unknown subcommand 'MAINT_NOTIFICATIONS'. Try CLIENT HELP."],
    [
      'SENTINEL MASTERS',
      "-ERR unknown command 'SENTINEL', with args beginning with: 'MASTERS' ; SENTINEL has its own port: --sentinel-listen, 7701 for n1 by default",
    ],
    ['PING', '+PONG'],
  ],
  'backups, but no replicas': [
    ['SAVE', '+OK'],
    ['BGSAVE NOW', '-ERR syntax error'],
    ['LASTSAVE 1', "-ERR wrong number of arguments for 'lastsave' command"],
    ['CONFIG GET dbfilename', '*2 $10 dbfilename $8 dump.rdb'],
    ['REPLCONF capa eof rdb-only 1', '+OK'],
    ['REPLCONF rdb-filter-only functions', '-ERR Unrecognized REPLCONF option: rdb-filter-only'],
    ['MULTI', '+OK'],
    ['SYNC', '+QUEUED'],
    ['EXEC', '*1 -ERR Command not allowed inside a transaction'],
    [
      'REPLCONF listening-port 6380',
      '-ERR dcache cannot have Redis replicas; use redis-cli --rdb, or dcache migrate --to',
    ],
    ['SYNC', '-ERR dcache cannot have Redis replicas; use redis-cli --rdb, or dcache migrate --to'],
  ],
  'what Redis has and dcache has not': [
    [
      'MIGRATE host 1',
      "-ERR unknown command 'MIGRATE', with args beginning with: 'host' '1' ; Redis replication and AOF are not supported; use dcache cluster persist or dcache backup",
    ],
    [
      'VADD 0 1',
      "-ERR unknown command 'VADD', with args beginning with: '0' '1' ; arrays and vector sets are not supported",
    ],
    ['LPUSHY queue', "-ERR unknown command 'LPUSHY', with args beginning with: 'queue' "],
  ],
  'fixed settings and unknown policies are refused': [
    [
      'CONFIG SET maxclients 1',
      "-ERR CONFIG SET failed - 'maxclients' cannot be changed at run time; restart the node with other flags",
    ],
    [
      'CONFIG SET maxmemory-policy allkeys-lrm',
      "-ERR CONFIG SET failed (possibly related to argument 'maxmemory-policy') - argument must be one of noeviction, allkeys-lru, volatile-ttl, volatile-lru, allkeys-lfu, volatile-lfu, allkeys-random, volatile-random; the nearest to allkeys-lrm is allkeys-lru",
    ],
    ['CONFIG SET timeout 0', '+OK'],
  ],
  'settings for packing are taken, under both names, all or none': [
    ['CONFIG SET zset-max-ziplist-entries 0 stream-node-max-bytes 8kb', '+OK'],
    ['CONFIG GET zset-max-listpack-entries', '*2 $25 zset-max-listpack-entries $1 0'],
    [
      'CONFIG SET stream-node-max-bytes 1 list-compress-depth -1',
      "-ERR CONFIG SET failed (possibly related to argument 'list-compress-depth') - argument must be an integer of at least 0",
    ],
    ['CONFIG GET stream-node-max-bytes', '*2 $21 stream-node-max-bytes $4 8192'],
    ['CONFIG SET list-compress-depth', "-ERR wrong number of arguments for 'config|set' command"],
  ],
  'memory is that of the record of a key': [
    ['SET k v', '+OK'],
    ['MEMORY USAGE k', ':16'],
    ['MEMORY USAGE k SAMPLES 5', ':16'],
    ['MEMORY USAGE nokey', '$-1'],
    ['MEMORY DOCTOR', '-ERR MEMORY DOCTOR is not supported: use `dcache cluster status` or INFO memory'],
    ['MEMORY USAGE', '-ERR syntax error'],
  ],
  'the log of slow requests': [
    ['SLOWLOG RESET', '+OK'],
    ['SLOWLOG GET 0', '*0'],
    ['SLOWLOG GET -2', '-ERR count should be greater than or equal to -1'],
    ['SLOWLOG GET some', '-ERR value is not an integer or out of range'],
    ['SLOWLOG NOPE', "-ERR unknown subcommand or wrong number of arguments for 'NOPE'. Try SLOWLOG HELP."],
  ],
  'HELP names what there is': [
    [
      'OBJECT HELP',
      '*7 +OBJECT <subcommand> [<arg> [value] [opt] ...]. Subcommands are: +ENCODING key +FREQ key +IDLETIME key +REFCOUNT key +HELP +    Returns the encoding that Redis would use. FREQ and IDLETIME fail for an existing key, because neither is tracked.',
    ],
    ['OBJECT IDLETIME none', '$-1'],
    [
      'SLOWLOG HELP',
      '*6 +SLOWLOG <subcommand> [<arg> [value] [opt] ...]. Subcommands are: +GET [count] +LEN +RESET +HELP +    Lists the slow commands of this node, newest first, with their first key and their client.',
    ],
    [
      'MEMORY HELP',
      '*5 +MEMORY <subcommand> [<arg> [value] [opt] ...]. Subcommands are: +USAGE key [SAMPLES count] +STATS +HELP +    Returns the bytes that a key and its value use on one node, uncompressed and without parity or index. STATS breaks down the memory of this node.',
    ],
  ],
  'categories of commands': [
    [
      'ACL CAT',
      '*20 $8 keyspace $4 read $5 write $3 set $9 sortedset $4 list $4 hash $6 string $6 bitmap $11 hyperloglog $3 geo $6 stream $6 pubsub $4 fast $4 slow $9 dangerous $10 connection $11 transaction $9 scripting $4 json',
    ],
  ],
  'a row of COMMAND has ten fields, none of them null': [
    [
      'COMMAND INFO get',
      '*1 *10 $3 get :2 *2 +readonly +fast :1 :1 :1 *3 +@read +@string +@fast *0 *1 *6 $5 flags *2 +RO +access $12 begin_search *4 $4 type $5 index $4 spec *2 $5 index :1 $9 find_keys *4 $4 type $5 range $4 spec *6 $7 lastkey :0 $7 keystep :1 $5 limit :0 *0',
    ],
    [
      'COMMAND INFO mset',
      '*1 *10 $4 mset :-3 *3 +write +denyoom +fast :1 :-1 :2 *3 +@write +@string +@fast *0 *1 *6 $5 flags *3 +RW +access +update $12 begin_search *4 $4 type $5 index $4 spec *2 $5 index :1 $9 find_keys *4 $4 type $5 range $4 spec *6 $7 lastkey :-1 $7 keystep :2 $5 limit :0 *0',
    ],
  ],
};
