/** A conversion thread that exits within its job. */
export default () => process.exit(7);
