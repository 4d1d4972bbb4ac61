/** Lists the planted bugs in `getOrSet` (docs/internals/computed-values.md). */

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const GET_OR_SET_MUTATIONS = [
  {
    name: 'call-joins-any-ticket',
    breaks: 'I205: a call joins only the flight of the ticket that it has read',
    file: 'src/client/computed/flights.ts',
    find: '`miss ${ticket.miss}`',
    put: "'miss'",
  },
  {
    name: 'overtaken-computation-is-dropped',
    breaks: 'only the starts of computations are limited, so a slow one is stored',
    file: 'src/client/computed/computations.ts',
    find: 'flight.running.push(computation);',
    put: `if (flight.running.push(computation) > 4)
      for (const { starter: oldest } of flight.running.splice(0, 1)) this.interrupt(oldest, 'deadline');`,
  },
];
