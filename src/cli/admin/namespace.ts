// cairn namespace: shows and changes the settings of namespaces.

import { type Command, InvalidArgumentError } from 'commander';
import { CairnError } from '../../base/errors.js';
import { covers, matchedNamespace, withoutGateway } from '../../base/names/namespace.js';
import type { NamespaceInfo } from '../../client/services/access-client.js';
import { parseBytes } from '../../server/config/parse-settings.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { parseDuration } from '../command/duration.js';
import { addCommand } from '../command/help.js';
import { count, formatBytes } from '../terminal/format.js';

/** `--no-…` gives false. */
interface SetFlags {
  readonly fallback?: string | false;
  readonly writeOnce?: boolean;
  readonly public?: boolean;
  readonly maxAge?: number | false;
  readonly logWrites?: boolean;
  readonly quota?: number | false;
}

export function addNamespaceCommand(program: Command): void {
  const namespace = addCommand(program, 'namespace', {
    summary: 'show and change the quotas, fallbacks and other settings of namespaces',
    examples: ['cairn namespace', 'cairn namespace set web --quota 200GiB'],
  });
  const listHelp = {
    summary: 'list the namespaces that have settings (default)',
    details: ['Prints "namespace<tab>settings" for each, with the logical bytes that count against a quota.'],
    examples: ['cairn namespace ls'],
  } as const;
  addClientCommand(namespace, 'ls', listHelp, { isDefault: true }).action(
    withContext(async (context) => {
      for (const each of await (await context.client.access()).namespaces(context)) show(context, each);
    }),
  );
  addClientCommand(namespace, 'set', {
    summary: 'change the settings of a namespace',
    details: [
      'The settings also apply below the namespace. Those that you do not name stay. A namespace needs no settings to be used in grants. Needs the admin role.',
    ],
    examples: ['cairn namespace set web --quota 200GiB', "cairn namespace set 'web/pr/*' --fallback web/main"],
  })
    .argument(
      '<namespace>',
      "namespace; a last segment of * stands for each namespace directly below the others, and _bazel for Bazel's default instance",
    )
    .option('--fallback <namespace>', 'look up missing cache keys there, for callers that may read it')
    .option('--no-fallback', 'remove the fallback')
    .option('--write-once', 'refuse to replace cache keys, files and trees, and let only admins delete')
    .option('--no-write-once', 'allow that again')
    .option('--public', 'let anyone read the namespace, and any blob by its digest, without credentials')
    .option('--no-public', 'require credentials again')
    .option(
      '--max-age <time>',
      'let browsers and proxies cache the files of a public namespace this long, such as 1h',
      parseDuration,
    )
    .option('--no-max-age', 'make them ask the server each time')
    .option(
      '--quota <size>',
      'limit the logical bytes, such as 200GiB; the least recently used cache keys are deleted to fit',
      parseQuota,
    )
    .option('--no-quota', 'remove the quota')
    .option('--log-writes', 'record each write in the audit log')
    .option('--no-log-writes', 'stop recording them')
    .action(withContext(set));
}

async function set(context: CommandContext, namespace: string, flags: SetFlags): Promise<void> {
  const changes = {
    fallback: flags.fallback === false ? '' : flags.fallback,
    isWriteOnce: flags.writeOnce,
    quotaBytes: flags.quota === false ? 0 : flags.quota,
    isPublic: flags.public,
    maxAgeSeconds: flags.maxAge === false ? 0 : flags.maxAge,
    logsWrites: flags.logWrites,
  };
  if (Object.values(changes).every((value) => value === undefined)) {
    throw new CairnError(
      'invalid_argument',
      'name a setting: --fallback, --write-once, --public, --max-age, --quota or --log-writes',
    );
  }
  const access = await context.client.access();
  show(context, await access.setNamespace({ namespace, ...changes }, context));
  if (/^(bazel|http|turbo|nx)\/./.test(namespace)) {
    const own = withoutGateway(namespace);
    context.log(`if you mean the keys that \`cairn cache\` lists as ${namespace}: their namespace is ${own}`);
  }
  // Listing may scan the cache keys, and only turning a setting off can have less effect than it seems to.
  if (![flags.fallback, flags.writeOnce, flags.public, flags.maxAge, flags.quota, flags.logWrites].includes(false))
    return;
  for (const other of await access.namespaces(context)) {
    if (other.namespace === namespace) continue;
    if (matchedNamespace(other, namespace)) context.log(`still in effect from ${other.namespace}: ${describe(other)}`);
    else if (flags.public === false && other.isPublic && covers(namespace, other.namespace)) {
      context.log(`${other.namespace} is still public, by its own setting`);
    }
  }
}

/** A bare number is refused, since `--quota 200` would delete all cache keys of the namespace. */
function parseQuota(text: string): number {
  const advice = 'expected a size above 0 with a unit, such as 200GiB';
  try {
    const bytes = parseBytes(text);
    if (bytes > 0 && /[a-z]/i.test(text)) return bytes;
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
  }
  throw new InvalidArgumentError(advice);
}

function show({ output, json }: CommandContext, info: NamespaceInfo): void {
  output.line(json ? JSON.stringify(info) : `${info.namespace}\t${describe(info)}`);
}

function describe(info: NamespaceInfo): string {
  const { fallback, isWriteOnce, isPublic, quotaBytes, namedBytes, cacheBytes = 0, evicted } = info;
  const used =
    namedBytes === undefined ? '' : ` (${formatBytes(namedBytes)} in names, ${formatBytes(cacheBytes)} in cache keys)`;
  const settings = [
    quotaBytes && `quota ${formatBytes(quotaBytes)}${used}`,
    evicted && `${count(evicted.keys, 'key', 'keys')} evicted (the latest after ${evicted.ageSeconds} s)`,
    fallback && `falls back to ${fallback}`,
    isWriteOnce && 'write-once',
    isPublic && 'public',
    info.maxAgeSeconds && `max age ${info.maxAgeSeconds} s`,
    info.logsWrites && 'logs writes',
  ];
  return settings.filter(Boolean).join(', ') || 'no settings';
}
