/** Reply scripts for functions, SWAPDB, and the commands of Valkey 9 and Redis 8 that Redis 7.0 lacks. */
import type { Scripts } from './script.js';

/** It has tabs, because a request is split at its spaces. */
const LIBRARY = "#!lua\tname=echo\nredis.register_function('first',function(keys,args)\treturn\targs[1]\tend)";

export const NEWER_COMMANDS: Scripts = {
  'hash field expiry': [
    ['HSETEX h EXAT 4102444800 FIELDS 2 a 1 b 2', ':1'],
    ['HEXPIRETIME h FIELDS 2 a none', '*2 :4102444800 :-2'],
    ['HEXPIREAT h 4102444700 GT FIELDS 1 a', '*1 :0'],
    ['HPEXPIREAT h 4102444800001 GT FIELDS 1 a', '*1 :1'],
    ['HPEXPIRETIME h FIELDS 1 a', '*1 :4102444800001'],
    ['HPERSIST h FIELDS 1 a', '*1 :1'],
    ['HTTL h FIELDS 1 a', '*1 :-1'],
    ['HEXPIRE h 3600 NX FIELDS 2 a b', '*2 :1 :0'],
    ['HGETEX h PERSIST FIELDS 1 b', '*1 $1 2'],
    ['HPTTL h FIELDS 1 b', '*1 :-1'],
    ['HPEXPIRE h 0 FIELDS 1 a', '*1 :2'],
    ['HGETDEL h FIELDS 2 a b', '*2 $-1 $1 2'],
    ['EXISTS h', ':0'],
  ],
  'conditional writes': [
    ['MSETEX 2 a 1 b 2 EX 3600', ':1'],
    ['MSETEX 2 b 3 c 4 NX', ':0'],
    ['TTL b', ':~3600'],
    ['DELIFEQ a 2', ':0'],
    ['DELIFEQ a 1', ':1'],
    ['DELEX b IFNE 2', ':0'],
    ['DELEX b IFEQ 2', ':1'],
    ['EXISTS a b c', ':0'],
  ],
  'deletion of acknowledged entries': [
    ['XADD s 1-1 f v', '$3 1-1'],
    ['XGROUP CREATE s g 0', '+OK'],
    ['XREADGROUP GROUP g c STREAMS s >', '*1 *2 $1 s *1 *2 $3 1-1 *2 $1 f $1 v'],
    ['XDELEX s ACKED IDS 1 1-1', '*1 :2'],
    ['XACKDEL s g ACKED IDS 1 1-1', '*1 :1'],
    ['XLEN s', ':0'],
  ],
  SWAPDB: [
    ['SET a 0', '+OK'],
    ['SWAPDB 0 1', '+OK'],
    ['GET a', '$-1'],
    ['SELECT 1', '+OK'],
    ['GET a', '$1 0'],
  ],
  functions: [
    [`FUNCTION LOAD ${LIBRARY}`, '$4 echo'],
    ['FCALL first 0 x', '$1 x'],
    ['FCALL_RO first 0 x', '-ERR Can not execute a script with write flag using *_ro command.'],
    ['FUNCTION DELETE echo', '+OK'],
    ['FCALL first 0 x', '-ERR Function not found'],
  ],
};
