/** Defines the flag with which imports and exports accept omissions. */
import { Flags } from '@oclif/core';
import { type Omission, OMISSIONS } from '../../base/omission-report.js';

export const allowFlag = {
  allow: Flags.custom<Omission>({ options: OMISSIONS })({
    description: 'exit with 0 although data of these kinds is left out or changed; separated by commas',
    multiple: true,
    multipleNonGreedy: true,
    delimiter: ',',
    default: [],
    helpValue: 'KIND',
  }),
};
