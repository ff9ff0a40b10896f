// cairn namespace: shows and changes the settings of namespaces.

import { type Command, InvalidArgumentError } from 'commander';
import { CairnError } from '../../base/errors.js';
import type { KeepRule } from '../../base/names/keep-rule.js';
import { covers, matchedNamespace, type NamespaceSettings, withoutGateway } from '../../base/names/namespace.js';
import type { NamespaceInfo } from '../../client/services/access-client.js';
import { parseBytes } from '../../server/config/parse-settings.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { formatDuration, parseDuration } from '../command/duration.js';
import { addCommand } from '../command/help.js';
import { addKeepRule, hasKeepRule, type KeepFlags, keepRuleOf } from '../command/keep-options.js';
import { count, formatBytes } from '../terminal/format.js';

/** `--no-…` gives false. */
interface SetFlags extends KeepFlags {
  readonly keep?: boolean;
  readonly yes?: boolean;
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
  const setting = addClientCommand(namespace, 'set', {
    summary: 'change the settings of a namespace',
    details: [
      'The settings also apply below the namespace. Those that you do not name stay. A namespace needs no settings to be used in grants. Needs the admin role.',
      'The --keep options together replace the rule by which the server prunes the versions of files and named trees, now and after each write. The latest version always stays, and so does the newest complete version of a tree. Without --yes, the command only counts what the rule would remove.',
    ],
    examples: [
      'cairn namespace set web --quota 200GiB',
      "cairn namespace set 'web/pr/*' --fallback web/main",
      'cairn namespace set checkpoints --keep-last 3 --keep-within 1h --yes',
    ],
  })
    .argument(
      '<namespace>',
      "namespace; a last segment of * stands for each namespace directly below the others, and _bazel for Bazel's default instance",
    )
    .option('--fallback <namespace>', 'look up missing cache keys there, for callers that may read it')
    .option('--no-fallback', 'remove the fallback')
    .option('--write-once', 'refuse to replace cache keys, files and trees, and let only admins delete')
    .option('--no-write-once', 'allow that again')
    .option('--public', 'let anyone read the namespace without credentials')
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
    .option('--no-log-writes', 'stop recording them');
  addKeepRule(setting, 'version')
    .option('--no-keep', 'remove the rule')
    .option('--yes', 'confirm a change that removes versions')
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
    keep: keepChangeOf(flags),
  };
  if (Object.values(changes).every((value) => value === undefined)) {
    throw new CairnError(
      'invalid_argument',
      'name a setting: --fallback, --write-once, --public, --max-age, --quota, --log-writes or --keep-last',
    );
  }
  await confirmPruning(context, { namespace, ...changes }, flags);
  const access = await context.client.access();
  show(context, await access.setNamespace({ namespace, ...changes }, { signal: context.signal }));
  if (/^(bazel|http|turbo|nx)\/./.test(namespace)) {
    const own = withoutGateway(namespace);
    context.log(`if you mean the keys that \`cairn cache\` lists as ${namespace}: their namespace is ${own}`);
  }
  // Listing may scan the cache keys, and only turning a setting off can have less effect than it seems to.
  if (
    ![flags.fallback, flags.writeOnce, flags.public, flags.maxAge, flags.quota, flags.logWrites, flags.keep].includes(
      false,
    )
  )
    return;
  for (const other of await access.namespaces(context)) {
    if (other.namespace === namespace) continue;
    if (matchedNamespace(other, namespace)) context.log(`still in effect from ${other.namespace}: ${describe(other)}`);
    else if (flags.public === false && other.isPublic && covers(namespace, other.namespace)) {
      context.log(`${other.namespace} is still public, by its own setting`);
    }
  }
}

function keepChangeOf(flags: SetFlags): KeepRule | undefined {
  const hasRule = hasKeepRule(flags);
  if (flags.keep !== false) return hasRule ? keepRuleOf(flags) : undefined;
  if (hasRule) throw new CairnError('invalid_argument', '--no-keep excludes the other --keep options');
  return {};
}

/** Removing a rule or write-once can remove versions too, because another rule may then apply. */
async function confirmPruning(context: CommandContext, changes: NamespaceSettings, flags: SetFlags): Promise<void> {
  if (changes.keep === undefined && changes.isWriteOnce !== false) return;
  const preview = await (await context.client.access()).previewNamespace(changes, context);
  const setsRule = changes.keep !== undefined && flags.keep !== false;
  if (preview.versions === 0 && !preview.laterVersions && !setsRule) return;
  const { versions, names, bytes, laterVersions } = preview;
  const later = laterVersions ? ` ${laterVersions} more when their time is up,` : '';
  const effect = `${count(versions, 'old version', 'old versions')} (${formatBytes(bytes)}) of ${count(names, 'file or tree', 'files and trees')} now,${later} and more as new versions arrive`;
  if (!flags.yes)
    throw new CairnError('failed_precondition', `this would permanently remove ${effect}: confirm with --yes`);
  context.log(`the server removes ${effect}`);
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
  if (json) output.line(JSON.stringify(info));
  else output.row({ NAMESPACE: info.namespace, SETTINGS: describe(info) });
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
    info.keep &&
      `keeps ${Object.entries(info.keep)
        .map(([clause, value]) =>
          clause === 'withinSeconds' ? `within ${formatDuration(value)}` : `${clause} ${value}`,
        )
        .join(' and ')}`,
  ];
  return settings.filter(Boolean).join(', ') || 'no settings';
}
