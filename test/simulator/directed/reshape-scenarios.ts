/** Forces requests of all kinds between the steps of a reshape (docs/internals/reshaping.md). */
import { faultFreeEcc } from './calm-parameters.js';
import type { Scenario } from './director.js';
import { NARROW, reshape, WIDE, withClients } from './reshape-steps.js';

export const RESHAPE_SCENARIOS: Record<string, Scenario> = {
  'a cluster is reshaped and back under load': [
    withClients(faultFreeEcc({ code: NARROW })),
    async (sim) => {
      await reshape(sim, WIDE, 5);
      await reshape(sim, NARROW, 5);
    },
  ],
};
