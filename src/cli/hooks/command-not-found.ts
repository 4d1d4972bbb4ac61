/** Handles an unknown command by suggesting the intended one. */
import type { Hook } from '@oclif/core';
import { noSuchCommand } from '../hints/command-suggestions.js';

const hook: Hook<'command_not_found'> = ({ id, argv = [], config }) => {
  // oclif passes all words, since it cannot know where the command name ends.
  const words = [...id.split(':'), ...argv].filter((word) => !word.startsWith('-'));
  throw noSuchCommand(words, config.commandIDs);
};

export default hook;
