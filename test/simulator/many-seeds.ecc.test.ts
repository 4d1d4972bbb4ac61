import { testManySeeds } from './many-seeds.js';

testManySeeds('ecc', { all: 80, short: 2 });
