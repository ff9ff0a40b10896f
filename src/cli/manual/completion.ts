// cairn completion: generates shell completion scripts. All three work alike: the words before the cursor select a
// command, a preceding option may select its allowed values, and anything else completes as a file name.

import { Argument, type Command, type Option } from 'commander';
import { addCommand } from '../command/help.js';
import { print } from '../terminal/print.js';
import { allCommands, type CommandNode, choicesOf, commandTree } from './command-tree.js';

const scripts = { bash: bashScript, zsh: zshScript, fish: fishScript } as const;
type Shell = keyof typeof scripts;

export function addCompletionCommand(program: Command, wholeProgram: () => Promise<Command>): void {
  addCommand(program, 'completion', {
    summary: 'print a completion script for bash, zsh or fish',
    details: ["Load the script from your shell's startup file."],
    examples: [
      'cairn completion bash > ~/.cairn.bash',
      'cairn completion fish > ~/.config/fish/completions/cairn.fish',
    ],
  })
    .addArgument(new Argument('<shell>', 'the shell').choices(Object.keys(scripts)))
    .action(async (shell: Shell) => print(scripts[shell](commandTree(await wholeProgram()))));
}

function bashScript(tree: CommandNode): string {
  const nodes = [...allCommands(tree)];
  return `# bash completion of cairn
_cairn() {
  local at=cairn word=\${COMP_WORDS[COMP_CWORD]} i choices= options=
  for ((i = 1; i < COMP_CWORD; i++)); do
    case "$at \${COMP_WORDS[i]}" in
      ${commandPattern(nodes)}) at+=" \${COMP_WORDS[i]}" ;;
    esac
  done
  COMPREPLY=()
  case "$at \${COMP_WORDS[COMP_CWORD - 1]}" in
${valueCases(nodes, (choices) => `choices=${quote(choices.join(' '))}`, 'return')}
    *)
      case "$at" in
${nodes.map((node) => `        ${quote(node.path)}) choices=${quote(wordsOf(node).join(' '))} options=${quote(flagsOf(node).join(' '))} ;;`).join('\n')}
      esac
      [[ $word == -* ]] && choices=$options ;;
  esac
  COMPREPLY=($(compgen -W "$choices" -- "$word"))
}
complete -o default -F _cairn cairn
`;
}

function zshScript(tree: CommandNode): string {
  const nodes = [...allCommands(tree)];
  const described = (words: readonly (readonly [string, string])[]) =>
    `(${words.map(([word, description]) => quote(`${word}:${description}`)).join(' ')})`;
  return `#compdef cairn
_cairn() {
  local at=cairn word
  local -a choices options
  for word in \${words[2,CURRENT-1]}; do
    case "$at $word" in
      ${commandPattern(nodes)}) at+=" $word" ;;
    esac
  done
  case "$at \${words[CURRENT-1]}" in
${valueCases(nodes, (choices) => `choices=(${choices.map(quote).join(' ')})`, '_files; return')}
    *)
      case "$at" in
${nodes.map((node) => `        ${quote(node.path)}) choices=${described(describedWords(node))} options=${described(describedFlags(node))} ;;`).join('\n')}
      esac ;;
  esac
  if [[ $PREFIX == -* ]]; then
    _describe -o option options
  elif (( $#choices )); then
    _describe value choices
  else
    _files
  fi
}
# When installed in $fpath, zsh calls this file as the function.
if [[ $funcstack[1] == _cairn ]]; then
  _cairn "$@"
else
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit }
  compdef _cairn cairn
fi
`;
}

function fishScript(tree: CommandNode): string {
  const nodes = [...allCommands(tree)];
  const lines = nodes.flatMap((node) => {
    const complete = `complete -c cairn -n ${quoteForFish(`__cairn_at ${node.path}`)}`;
    return [
      ...describedWords(node).map(([word, text]) => `${complete} -f -a ${quoteForFish(word)} -d ${quoteForFish(text)}`),
      ...node.options.map((option) => {
        const names = [option.short && `-s ${option.short.slice(1)}`, option.long && `-l ${option.long.slice(2)}`];
        const choices = choicesOf(option);
        const value = choices.length > 0 ? `-x -a ${quoteForFish(choices.join(' '))}` : takesValue(option) ? '-r' : '';
        return [complete, ...names, value, `-d ${quoteForFish(option.description)}`].filter(Boolean).join(' ');
      }),
    ];
  });
  return `# fish completion of cairn
function __cairn_at
  set -l words (commandline -opc)
  set -e words[1]
  set -l at cairn
  for word in $words
    switch "$at $word"
      case ${nodes
        .slice(1)
        .map(({ path }) => quoteForFish(path))
        .join(' ')}
        set at "$at $word"
    end
  end
  test "$at" = "$argv"
end
complete -c cairn -e
${lines.join('\n')}
`;
}

function commandPattern(nodes: readonly CommandNode[]): string {
  return nodes
    .slice(1)
    .map(({ path }) => quote(path))
    .join('|');
}

/** For bash and zsh: the case branches for options that take a value. */
function valueCases(
  nodes: readonly CommandNode[],
  choose: (choices: readonly string[]) => string,
  otherwise: string,
): string {
  const withValues = nodes.flatMap(({ path, options }) =>
    options.filter(takesValue).map((option) => ({
      pattern: [option.short, option.long].flatMap((name) => (name ? quote(`${path} ${name}`) : [])).join('|'),
      choices: choicesOf(option),
    })),
  );
  const chosen = withValues.filter(({ choices }) => choices.length > 0);
  const free = withValues.filter(({ choices }) => choices.length === 0);
  return [
    ...chosen.map(({ pattern, choices }) => `    ${pattern}) ${choose(choices)} ;;`),
    `    ${free.map(({ pattern }) => pattern).join('|')}) ${otherwise} ;;`,
  ].join('\n');
}

/** True only for a required value. After an optional one, another option may follow. */
function takesValue({ required }: Option): boolean {
  return required;
}

/** Completions for a positional word: subcommands, or the allowed values of arguments. */
function describedWords({ children, command }: CommandNode): (readonly [string, string])[] {
  if (children.length > 0)
    return children.map(({ command: child }) => [child.name(), child.summary() || child.description()]);
  return command.registeredArguments.flatMap((argument) =>
    choicesOf(argument).map((choice) => [choice, argument.description] as const),
  );
}

function wordsOf(node: CommandNode): string[] {
  return describedWords(node).map(([word]) => word);
}

function describedFlags({ options }: CommandNode): (readonly [string, string])[] {
  return options.flatMap(({ short, long, description }) =>
    [short, long].flatMap((name) => (name ? [[name, description] as const] : [])),
  );
}

function flagsOf(node: CommandNode): string[] {
  return describedFlags(node).map(([name]) => name);
}

function quote(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

/** In fish, a backslash between quotes has to be doubled. */
function quoteForFish(text: string): string {
  return `'${text.replaceAll(/[\\']/g, '\\$&')}'`;
}
