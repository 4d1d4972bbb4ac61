import { testManySeeds } from './many-seeds.js';

testManySeeds('raft', { all: 250, short: 12 });
