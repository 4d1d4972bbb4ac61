import { Args, type Command } from '@oclif/core';
import { BaseCommand } from '../base-command.js';
import { completionScript, SHELLS, type Shell, type Word, type Words } from '../completion/completion-scripts.js';

export default class Completion extends BaseCommand {
  static override summary = 'Print a shell completion script';
  static override description =
    'bash: eval "$(dcache completion bash)" in ~/.bashrc. zsh: eval "$(dcache completion zsh)" in ~/.zshrc, ' +
    'after compinit. fish: dcache completion fish > ~/.config/fish/completions/dcache.fish';
  static override examples = ['eval "$(<%= config.bin %> completion bash)"'];
  static override args = {
    shell: Args.custom<Shell>({})({ options: [...SHELLS], description: 'the shell', required: true }),
  };

  async run(): Promise<object> {
    const { args } = await this.parse(Completion);
    const script = completionScript(args.shell, wordsOf(this.config.commands, this.config.topics));
    this.log(script.trimEnd());
    return { script };
  }
}

function wordsOf(
  commands: readonly Command.Loadable[],
  topics: readonly { readonly name: string; readonly description?: string | undefined }[],
): Words {
  const words = new Map<string, Word[]>();
  const add = (path: string, word: string, description = ''): void => {
    const next = words.get(path) ?? [];
    if (!next.some((known) => known.word === word)) words.set(path, [...next, { word, description }]);
  };
  for (const command of commands.filter(({ hidden }) => !hidden)) {
    const path = command.id.split(':');
    const last = path.at(-1) ?? '';
    const topic = path.slice(0, -1).join(' ');
    if (topic !== '') add('', topic, topics.find(({ name }) => name === topic)?.description);
    add(topic, last, command.summary);
    for (const flag of Object.values(command.flags)) {
      if (!flag.hidden) add(path.join(' '), `--${flag.name}`, flag.summary ?? flag.description);
    }
  }
  return words;
}
