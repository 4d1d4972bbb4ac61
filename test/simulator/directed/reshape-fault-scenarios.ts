import type { Scenario } from './director.js';
export const RESHAPE_FAULT_SCENARIOS: Record<string, Scenario> = {};
