/** These replies were not recorded from a server. They cover what the comparisons with Kvrocks leave out. */
import type { Scripts } from './script.js';

const WRONG_TYPE = '-WRONGTYPE Operation against a key holding the wrong kind of value';
const NO_KEY = "-ERR could not perform this operation on a key that doesn't exist";

export const JSON_DOCUMENTS: Scripts = {
  'JSON commands with legacy paths': [
    ['JSON.SET a . {"n":1,"s":"x","b":true} NX', '+OK'],
    ['JSON.SET a . 1 NX', '$-1'],
    ['JSON.MSET a list [] b . {"n":0}', '+OK'],
    ['JSON.MERGE b . {"m":1}', '+OK'],
    ['JSON.NUMINCRBY a n 1', '$1 2'],
    ['JSON.NUMINCRBY a s 1', '-ERR Path does not exist or does not contains a number'],
    ['JSON.NUMMULTBY a n 1.5', '$3 3.0'],
    ['JSON.MGET a b none n', '*3 $3 3.0 $1 0 $-1'],
    ['JSON.TYPE a n', '$6 number'],
    ['JSON.TOGGLE a b', '$5 false'],
    ['JSON.STRAPPEND a s "y"', ':2'],
    ['JSON.STRLEN a s', ':2'],
    ['JSON.ARRAPPEND a list 2 3', ':2'],
    ['JSON.ARRINSERT a list 0 1', ':3'],
    ['JSON.ARRINDEX a list 3', ':2'],
    ['JSON.ARRPOP a list', '$1 3'],
    ['JSON.ARRTRIM a list 1 1', ':1'],
    ['JSON.ARRLEN a list', ':1'],
    ['JSON.RESP a list', '*2 +[ :2'],
    ['JSON.OBJKEYS b', '*2 $1 n $1 m'],
    ['JSON.OBJLEN b', ':2'],
    ['JSON.DEBUG MEMORY b', ':13'],
    ['JSON.CLEAR a n', ':1'],
    ['JSON.DEL a list', ':1'],
    ['JSON.FORGET b', ':1'],
    ['JSON.GET a', '$26 {"n":0,"s":"xy","b":false}'],
  ],
  'JSON.GET refuses a string, and GET a document, wherever the key is': Array.from('abcd').flatMap((key) => [
    [`JSON.SET ${key} $ 1`, '+OK'],
    [`GET ${key}`, WRONG_TYPE],
    [`SET ${key} 1`, '+OK'],
    [`JSON.GET ${key}`, WRONG_TYPE],
  ]),
  'the JSON module is listed': [['MODULE LIST', '*1 *8 $4 name $6 ReJSON $3 ver :20800 $4 path $0  $4 args *0']],
  'JSON commands on a missing key': [
    ['JSON.SET a $.n 1', '-ERR new objects must be created at the root'],
    ['JSON.SET a $ 1 XX', '$-1'],
    ['JSON.GET a $', '$-1'],
    ['JSON.ARRLEN a', '$-1'],
    ['JSON.ARRLEN a $', NO_KEY],
    ['JSON.ARRAPPEND a $ 1', NO_KEY],
    ['JSON.CLEAR a', NO_KEY],
    ['JSON.DEL a', ':0'],
  ],
};
