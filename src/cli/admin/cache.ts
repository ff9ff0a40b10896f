// cairn cache: saves and restores directories, and shows, explains and deletes the cache keys of build tools.

import type { Command } from 'commander';
import { formatTime } from '../../base/clock.js';
import { type Digest, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { isEntry, parseEntryKey } from '../../base/names/cache-entry.js';
import { defaultInstanceName, resultNamespaceOf } from '../../base/names/namespace.js';
import type { RetentionClient } from '../../client/services/retention-client.js';
import { addClientCommand, type CommandContext, withBackgroundContext } from '../command/command-context.js';
import { deleteAll } from '../command/delete-all.js';
import { addCommand } from '../command/help.js';
import { type WriterFlags, writerColumn, writerOption } from '../command/writer-option.js';
import { count, formatBytes, formatPath } from '../terminal/format.js';
import { addEntryCommands } from './cache-entry.js';
import { formatPercent, showKeyStates, showStats } from './cache-misses.js';

const namespaceHelp = 'gateway and namespace, such as bazel/main, http/web/pr/7, or dir/ci for saved directories';

const keyHelp = 'key as the build tool or "cache ls NAMESPACE" prints it';
const innerHelp = 'split each http namespace into the innermost ones that have settings, such as http/web/pr/7';
/** The row of the blobs that no key or name references. No namespace has this name, because it has no slash. */
const keylessRow = '(no key)';

const namedInnerCountMax = 5;

interface InnerFlags {
  readonly inner?: boolean;
}

/** Also takes the name that grants and settings have for Bazel's default instance. */
function parseNamespace(text: string): string {
  return [defaultInstanceName, `bazel/${defaultInstanceName}`].includes(text) ? 'bazel/' : text;
}

function withRetention<Args extends unknown[]>(
  work: (retention: RetentionClient, context: CommandContext, ...args: Args) => Promise<void>,
) {
  return withBackgroundContext(async (context, ...args: Args) =>
    work(await context.client.retention(), context, ...args),
  );
}

export function addCacheCommand(program: Command): void {
  const cache = addCommand(program, 'cache', {
    summary: 'save and restore directories; show and delete cache keys',
    examples: ['cairn cache save ci/npm-3f2a node_modules', 'cairn cache', 'cairn cache clear bazel/main --yes'],
  });
  addEntryCommands(cache);
  addClientCommand(
    cache,
    'ls',
    {
      summary: 'list the namespaces, or the keys of one (default)',
      details: [
        'Prints "keys<tab>bytes<tab>hit rate<tab>namespace" for each namespace, largest first. The bytes are those of the values, and of the outputs that Bazel\'s results name. The hit rate covers the lookups on this server and its tiers since it started. In a cache, a last row, "(no key)", has the blobs that no key or name references.',
        'With a namespace, prints "time<tab>size<tab>key" for each of its keys, unsorted. That needs the admin role.',
      ],
      examples: ['cairn cache ls', 'cairn cache ls turbo/web'],
    },
    { isDefault: true },
  )
    .argument('[namespace]', namespaceHelp, parseNamespace)
    .addOption(writerOption())
    .option('--inner', innerHelp)
    .action(
      withRetention((retention, context, namespace: string | undefined, flags: WriterFlags & InnerFlags) => {
        if (namespace !== undefined && flags.inner)
          throw new CairnError('invalid_argument', '--inner takes no namespace');
        if (namespace !== undefined) return listKeys(retention, context, namespace, flags);
        if (flags.writer) throw new CairnError('invalid_argument', '--writer needs a namespace');
        return listNamespaces(retention, context, flags);
      }),
    );
  addClientCommand(cache, 'stats', {
    summary: 'show what causes the misses of each namespace',
    details: [
      'Prints the hits and misses of each namespace, the share of its misses that each cause has, and the hits that it has served as the fallback of others. They cover this server and its tiers since it started.',
      'A larger cache can avoid the share under EVICTION, which includes missing outputs. A larger quota can avoid the share under QUOTA, which includes uploads that a quota has refused. REFUSED is the share whose uploads exceeded a limit of the server, which `cairn cache why` names.',
    ],
    examples: ['cairn cache stats', 'cairn cache stats --inner'],
  })
    .option('--inner', innerHelp)
    .action(
      withRetention(async (retention, context, { inner }: InnerFlags) =>
        showStats(context, (await retention.namespaces({ signal: context.signal, splitInner: inner })).namespaces),
      ),
    );
  addClientCommand(cache, 'why', {
    summary: 'show one key, or why it misses',
    details: [
      'Prints the writer, size and last use of a key, or why it misses and which quota or limit to raise. After a miss, it also shows the key in the fallback of the namespace. This does not count as a use of the key.',
      'A single argument is the key of a saved directory, as "cache save" takes it.',
    ],
    examples: ['cairn cache why turbo/web 3f1c9a7be2d04c55', 'cairn cache why ci/npm-3f2a'],
  })
    .argument('<namespace>', namespaceHelp, parseNamespace)
    .argument('[key]', keyHelp)
    .action(
      withRetention(async (retention, context, first: string, given: string | undefined) => {
        const { namespace, key } = given === undefined ? parseEntryKey(first) : { namespace: first, key: given };
        const states = await retention.explainCacheKey(namespace, key, { signal: context.signal });
        showKeyStates(context, namespace, states);
      }),
    );
  addClientCommand(cache, 'clear', {
    summary: 'delete all keys of a namespace',
    details: [
      'When the command succeeds, the keys are gone on all servers. Their blobs stay until they are evicted or garbage-collected. Without --yes, it only counts the keys. Needs the admin role.',
    ],
    examples: ['cairn cache clear bazel/main --yes'],
  })
    .argument('<namespace>', namespaceHelp, parseNamespace)
    .option('--yes', 'confirm the deletion')
    .action(withRetention(clear));
  addClientCommand(cache, 'rm', {
    summary: 'delete keys',
    details: ['A single argument is the key of a saved directory, as "cache save" takes it.'],
    examples: ['cairn cache rm http/gradle 5d41402abc4b2a76b9719d911017c592', 'cairn cache rm ci/npm-3f2a'],
  })
    .argument('<namespace>', namespaceHelp, parseNamespace)
    .argument('[key...]', keyHelp)
    .action(
      withRetention(async (retention, context, first: string, keys: string[]) => {
        const { signal } = context;
        const entry = keys.length === 0 ? parseEntryKey(first) : undefined;
        const namespace = entry?.namespace ?? first;
        const noKey = (key: string) =>
          new CairnError('not_found', `${JSON.stringify(namespace)} has no key ${JSON.stringify(key)}`);
        await deleteAll(context, entry === undefined ? keys : [entry.key], {
          field: 'key',
          async check(key) {
            const [state] = await retention.explainCacheKey(namespace, key, { signal });
            if (state?.writtenAt === undefined) throw noKey(key);
          },
          async remove(key) {
            if (!(await retention.deleteCacheKey(namespace, key, { signal, anySpelling: true }))) throw noKey(key);
          },
        });
      }),
    );
}

async function listNamespaces(
  retention: RetentionClient,
  { signal, output, json }: CommandContext,
  { inner }: InnerFlags,
): Promise<void> {
  const { namespaces, keylessBytes } = await retention.namespaces({ signal, splitInner: inner, measureKeyless: true });
  const keyless = keylessBytes ? [{ name: keylessRow, keys: 0, bytes: keylessBytes, hits: 0, misses: 0 }] : [];
  for (const { name, keys, bytes, hits, misses } of [...namespaces, ...keyless]) {
    const rate = formatPercent(hits, hits + misses);
    if (json) output.line(JSON.stringify({ namespace: name, keys, bytes, hits, misses }));
    else output.row({ KEYS: keys, SIZE: formatBytes(bytes), 'HIT RATE': rate, NAMESPACE: formatPath(name) });
    await output.ready();
  }
}

async function listKeys(
  retention: RetentionClient,
  context: CommandContext,
  namespace: string,
  flags: WriterFlags,
): Promise<void> {
  const { signal, output, json } = context;
  let isEmpty = true;
  for await (const { key, value, writtenAt, writer } of retention.cacheKeys(namespace, { signal })) {
    isEmpty = false;
    const size = isEntry({ namespace, key }) ? await entryBytes(context, value) : value.size;
    const time = formatTime(writtenAt);
    if (json) output.line(JSON.stringify({ key, writtenAt: time, size, digest: formatHash(value.hash), writer }));
    else output.row({ TIME: time, SIZE: size, KEY: formatPath(key), ...writerColumn(flags, writer) });
    await output.ready();
  }
  if (isEmpty) throw noKeys(namespace, await describeInner(retention, namespace, signal));
}

/** The size of an entry's files and index before compression, or 0 if it has just been evicted. */
async function entryBytes({ client, signal }: CommandContext, root: Digest): Promise<number> {
  const { TreeReader } = await import('../../format/tree/tree-reader.js');
  const [node] = await client.readBatch([root], { signal });
  return node === undefined ? 0 : (await TreeReader.open(async () => node, root.hash)).fileBytes;
}

async function clear(
  retention: RetentionClient,
  { signal, output, json }: CommandContext,
  namespace: string,
  { yes }: { readonly yes?: boolean },
): Promise<void> {
  if (!yes) {
    let keys = 0;
    let results = 0;
    for await (const { key } of retention.cacheKeys(namespace, { signal })) {
      keys++;
      if (resultNamespaceOf(namespace, key) !== undefined) results++;
    }
    const inner = await describeInner(retention, namespace, signal);
    if (keys === 0) throw noKeys(namespace, inner);
    const shared =
      results === 0 ? '' : `, including ${count(results, 'result', 'results')} that Bazel reads over gRPC too`;
    const message = `this would delete ${count(keys, 'key', 'keys')} of ${JSON.stringify(namespace)}${shared}${inner ? `, and none of ${inner}` : ''}: confirm with --yes`;
    throw new CairnError('failed_precondition', message);
  }
  const keys = await retention.clearNamespace(namespace, { signal });
  // A misspelled namespace must not look cleared.
  if (keys === 0) throw noKeys(namespace, await describeInner(retention, namespace, signal));
  output.line(json ? JSON.stringify({ namespace, keys }) : `deleted ${count(keys, 'key', 'keys')}`);
}

/** Names the namespaces with keys below this one. Undefined if there are none, or if it includes them, as `http` does. */
async function describeInner(retention: RetentionClient, namespace: string, signal: AbortSignal) {
  if (namespace.startsWith('http/')) return undefined;
  const { namespaces } = await retention.namespaces({ signal });
  const inner = namespaces.filter(({ name, keys }) => keys > 0 && name.startsWith(`${namespace}/`));
  const named = inner.slice(0, namedInnerCountMax).map(({ name }) => JSON.stringify(name));
  const more = inner.length > named.length ? ` and ${inner.length - named.length} more` : '';
  return inner.length === 0
    ? undefined
    : `its inner ${inner.length === 1 ? 'namespace' : 'namespaces'} ${named.join(', ')}${more}`;
}

function noKeys(namespace: string, inner: string | undefined): CairnError {
  if (inner) return new CairnError('not_found', `${JSON.stringify(namespace)} has no keys, unlike ${inner}`);
  return new CairnError(
    'not_found',
    `${JSON.stringify(namespace)} has no keys: "cache ls" lists the namespaces; those of saved directories start with dir/`,
  );
}
