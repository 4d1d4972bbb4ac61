/** Handles an unknown command by suggesting the intended one. */
import type { Hook } from '@oclif/core';
import { noSuchCommand } from '../hints/command-suggestions.js';

const hook: Hook<'command_not_found'> = ({ id, argv = [], config }) => {
  // oclif hands over everything that was typed, since it cannot tell where the command ends.
  const words = [...id.split(':'), ...argv].filter((word) => !word.startsWith('-'));
  throw noSuchCommand(words, config.commandIDs);
};

export default hook;
