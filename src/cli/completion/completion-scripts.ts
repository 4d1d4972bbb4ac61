/** Generates shell scripts that complete commands and the flags of the current command. Pure. */

export interface Word {
  readonly word: string;
  readonly description: string;
}

/**
 * Maps the words typed after `dcache` to their completions: "" to topics and commands, "kv" to its commands, and "kv
 * get" to its flags.
 */
export type Words = ReadonlyMap<string, readonly Word[]>;

export const SHELLS = ['bash', 'zsh', 'fish'] as const;
export type Shell = (typeof SHELLS)[number];

export function completionScript(shell: Shell, words: Words): string {
  return { bash, zsh, fish }[shell](words);
}

/**
 * Returns whether the completions are those of a full command, that is, only flags. Flags are offered after the command
 * and any arguments.
 */
function isCommand(words: readonly Word[]): boolean {
  return words.every(({ word }) => word.startsWith('-'));
}

/** Sorts the entries longest first, so that "kv get" matches before "kv". */
function byLength(words: Words): readonly (readonly [string, readonly Word[]])[] {
  return [...words].sort(([a], [b]) => b.length - a.length);
}

function bash(words: Words): string {
  const cases = byLength(words).map(([path, next]) => {
    const pattern = isCommand(next) ? `'${path}'|'${path} '*` : `'${path}'`;
    return `    ${pattern}) next='${next.map(({ word }) => word).join(' ')}' ;;`;
  });
  return `# dcache completion for bash: eval "$(dcache completion bash)" in ~/.bashrc
_dcache() {
  local next='' current="\${COMP_WORDS[COMP_CWORD]}"
  case "\${COMP_WORDS[*]:1:COMP_CWORD-1}" in
${cases.join('\n')}
  esac
  COMPREPLY=($(compgen -W "$next" -- "$current"))
}
complete -o default -F _dcache dcache
`;
}

function zsh(words: Words): string {
  const escape = (text: string): string => text.replaceAll("'", "'\\''").replaceAll(':', '\\:');
  const cases = byLength(words).map(([path, next]) => {
    const items = next.map(({ word, description }) => `'${escape(word)}:${escape(description)}'`);
    const [pattern, describe] = isCommand(next)
      ? [`('${path}'|'${path} '*)`, '_describe -o flag next || _files']
      : [`('${path}')`, '_describe command next'];
    return `    ${pattern}\n      next=(${items.join(' ')})\n      ${describe} ;;`;
  });
  return `#compdef dcache
# dcache completion for zsh: eval "$(dcache completion zsh)" in ~/.zshrc, behind compinit
_dcache() {
  local -a next
  case "\${(j: :)words[2,CURRENT-1]}" in
${cases.join('\n')}
  esac
}
compdef _dcache dcache
`;
}

function fish(words: Words): string {
  const escape = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll("'", "\\'");
  const lines = [...words].flatMap(([path, next]) =>
    next.map(({ word, description }) => {
      const about = `-d '${escape(description)}'`;
      if (word.startsWith('--'))
        return `complete -c dcache -n '__dcache_within "${path}"' -l ${word.slice(2)} ${about}`;
      return `complete -c dcache -n '__dcache_at "${path}"' -f -a ${word} ${about}`;
    }),
  );
  return `# dcache completion for fish: dcache completion fish > ~/.config/fish/completions/dcache.fish
function __dcache_at
  set -l typed (commandline -opc)
  test "$typed[2..]" = "$argv[1]"
end
function __dcache_within
  set -l typed (commandline -opc)
  string match -q -- "$argv[1] *" "$typed[2..] "
end
${lines.join('\n')}
`;
}
