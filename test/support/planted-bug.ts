/** The error that tests throw on purpose. Any other internal error fails the test (unplanted-errors.ts). */
export class PlantedBug extends Error {
  override readonly name = 'PlantedBug';

  constructor() {
    super('a planted bug');
  }
}
