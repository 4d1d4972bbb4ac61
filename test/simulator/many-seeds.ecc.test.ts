import { testManySeeds } from './many-seeds.js';

testManySeeds('ecc', { all: 300, short: 2 });
