/** A worker that exits before it is ready. */
process.exit(7);
