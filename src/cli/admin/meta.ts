// cairn meta: raw access to the metadata key-value store. Writes bypass the invariants of the layers above it.

import type { Command } from 'commander';
import { sleep } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { mib } from '../../base/units.js';
import { everyKey, prefixRange } from '../../meta/keys.js';
import type { KeyRange, KvStatus, KvStore, WatchBatch } from '../../meta/kv.js';
import { addClientCommand, type CommandContext } from '../command/command-context.js';
import { addCommand, type CommandHelp } from '../command/help.js';
import { withService } from '../command/with-service.js';
import { count, parseCount } from '../terminal/format.js';
import { openText, readText } from '../terminal/read-lines.js';
import { eventJson, itemJson, parseBytes, parseTxn, resultJson, showBytes } from './meta-text.js';
import { exportLines, importFile } from './meta-transfer.js';

/** Largest transaction in text form, where bytes may be Base64. */
const kvInputBytesMax = 4 * mib;

interface ReadFlags {
  readonly revision?: string;
  readonly stale?: boolean;
}

interface RangeFlags extends ReadFlags {
  readonly limit?: string;
  readonly keysOnly?: boolean;
  readonly count?: boolean;
}

const withKv = withService(async ({ client, signal }) => {
  const kv = await client.metadata();
  signal.addEventListener('abort', () => void kv.close());
  return kv;
});

export function addMetaCommand(program: Command): void {
  const meta = addCommand(program, 'meta', {
    summary: 'inspect and edit the metadata key-value store',
    details: ['For administrators. Writes bypass all consistency checks of files, trees and pins.'],
    examples: ['cairn meta status', 'cairn meta range cluster/ --keys-only'],
  });
  const keyHelp = 'text, or base64:DATA for binary keys';
  const prefixHelp = 'only keys with this prefix';
  const add = (name: string, help: CommandHelp) => addClientCommand(meta, name, help);
  const addRead = (name: string, help: CommandHelp) =>
    add(name, help)
      .option('--revision <number>', 'read at this revision')
      .option('--stale', "allow a stale read from the server's local state");
  addRead('get', { summary: 'print the value of a key', examples: ['cairn meta get demo/owner'] })
    .argument('<key>', keyHelp)
    .action(withKv(get));
  add('put', { summary: 'set a key and print the new revision', examples: ['cairn meta put demo/owner ann'] })
    .argument('<key>', keyHelp)
    .argument('[value]', 'text, or base64:DATA (default: read standard input)')
    .action(
      withKv(async (kv, { output }, key: string, value: string | undefined) => {
        const bytes = value === undefined ? await readAll(process.stdin) : parseBytes(value);
        const { revision } = await kv.txn({ success: [{ kind: 'put', key: parseBytes(key), value: bytes }] });
        output.line(`${revision}`);
      }),
    );
  add('del', {
    summary: 'delete keys and print how many existed',
    details: ['Nothing is checked: if the key belongs to a file, tree or pin, its data is garbage-collected.'],
    examples: ['cairn meta del demo/owner'],
  })
    .argument('<key>', keyHelp)
    .option('--prefix', 'delete all keys with this prefix; without --yes, only count them')
    .option('--yes', 'with --prefix, confirm the deletion')
    .action(
      withKv(async (kv, { output }, key: string, { prefix, yes }: { prefix?: boolean; yes?: boolean }) => {
        const range = prefix ? prefixRange(parseBytes(key)) : { start: parseBytes(key) };
        if (prefix && !yes) {
          const message = `this would delete ${count(await kv.count(range), 'key', 'keys')}: confirm with --yes`;
          throw new CairnError('failed_precondition', message);
        }
        const { results } = await kv.txn({ success: [{ kind: 'delete', range }] });
        output.line(`${results[0]?.kind === 'delete' ? results[0].deleted : 0}`);
      }),
    );
  addRead('range', {
    summary: 'list keys and values in key order',
    details: ['Prints "key<tab>value" for each key.'],
    examples: ['cairn meta range cluster/ --limit 10'],
  })
    .argument('[prefix]', prefixHelp)
    .option('--limit <count>', 'print at most this many keys')
    .option('--keys-only', 'omit the values')
    .option('--count', 'print only the number of keys')
    .action(
      withKv((kv, context, prefix: string | undefined, flags: RangeFlags) =>
        range(kv, context, rangeOf(prefix), flags),
      ),
    );
  add('txn', {
    summary: 'run a transaction given as JSON and print its result',
    details: ['The input has the form {"compares": [...], "success": [...], "failure": [...]}.'],
    examples: ['cairn meta txn transaction.json'],
  })
    .argument('[file]', 'JSON file, or - for standard input', '-')
    .action(
      withKv(async (kv, { output }, file: string) => {
        const { results, ...result } = await kv.txn(parseTxn(await readText(openText(file), kvInputBytesMax)));
        output.line(JSON.stringify({ ...result, results: results.map(resultJson) }));
      }),
    );
  add('watch', {
    summary: 'print changes as they happen',
    details: ['Prints "revision put key<tab>value" or "revision delete key" for each change.'],
    examples: ['cairn meta watch cluster/'],
  })
    .argument('[prefix]', prefixHelp)
    .option('--from <revision>', 'start at this revision, which may be in the past (default: the next)')
    .action(
      withKv((kv, context, prefix: string | undefined, { from }: { from?: string }) =>
        watch(kv, context, rangeOf(prefix), from),
      ),
    );
  add('compact', { summary: 'discard the history up to a revision', examples: ['cairn meta compact 1000'] })
    .argument('<revision>', 'values overwritten or deleted up to this revision are discarded')
    .action(withKv((kv, _context, revision: string) => kv.compact(parseCount(revision, 'the revision'))));
  add('status', {
    summary: 'show the leader and the replication progress of each member',
    examples: ['cairn meta status'],
  }).action(
    withKv(async (kv, { output, json }) => {
      const status = await kv.status();
      for (const line of json ? [JSON.stringify(statusJson(status))] : statusLines(status)) output.line(line);
    }),
  );
  add('export', {
    summary: 'write the metadata to standard output as JSON lines',
    details: ["Accounts and a bucket's blob index are not exported."],
    examples: ['cairn meta export > metadata.jsonl'],
  }).action(
    withKv(async (kv, { output }) => {
      for await (const line of exportLines(kv)) {
        output.line(line);
        await output.ready();
      }
    }),
  );
  add('import', {
    summary: 'replace the metadata with an export',
    details: [
      'Deletes every file, tree name and pin that the export lacks. Run it only while no client uses the server.',
    ],
    examples: ['cairn meta import metadata.jsonl'],
  })
    .argument('<file>', 'output of "cairn meta export"')
    .action(
      withKv(async (kv, { signal, output, json }, file: string) => {
        const { put, deleted } = await importFile(kv, file, signal);
        output.line(json ? JSON.stringify({ put, deleted }) : `${put} put, ${deleted} deleted`);
      }),
    );
}

async function get(kv: KvStore, { output, json }: CommandContext, key: string, flags: ReadFlags): Promise<void> {
  const item = await kv.get(parseBytes(key), readOptions(flags));
  if (item === undefined) throw new CairnError('not_found', `there is no key ${key}`);
  if (json) {
    output.line(JSON.stringify(itemJson(item)));
    return;
  }
  await output.bytes(item.value);
  if (output.isTerminal) output.line('');
}

async function range(
  kv: KvStore,
  { output, json }: CommandContext,
  keys: KeyRange,
  { limit, keysOnly = false, count: countsOnly = false, ...flags }: RangeFlags,
): Promise<void> {
  const options = readOptions(flags);
  if (countsOnly) {
    output.line(`${await kv.count(keys, options)}`);
    return;
  }
  let left = limit === undefined ? Number.POSITIVE_INFINITY : parseCount(limit, 'the limit');
  let { revision } = options;
  let after: Uint8Array | undefined;
  for (let more = left > 0; more;) {
    const page = await kv.range(keys, {
      ...options,
      keysOnly,
      after,
      revision,
      limit: Math.min(left, metadataLimits.kvPageCountMax),
    });
    for (const item of page.items) {
      const KEY = showBytes(item.key);
      if (json) output.line(JSON.stringify(itemJson(item)));
      else output.row(keysOnly ? { KEY } : { KEY, VALUE: showBytes(item.value) });
    }
    await output.ready();
    left -= page.items.length;
    // Read the following pages at the same revision.
    ({ revision } = page);
    after = page.items.at(-1)?.key;
    more = page.more && left > 0;
  }
}

/** Warns when the watch is interrupted, because silence would suggest that nothing changes. Resumes without a gap. */
async function watch(kv: KvStore, context: CommandContext, keys: KeyRange, from: string | undefined): Promise<void> {
  const { signal, clock, log } = context;
  const present = (await kv.status()).revision;
  let next = from === undefined ? present + 1 : parseCount(from, 'the revision');
  for (let isConnected = true; ; await sleep(clock, metadataLimits.kvRetryMilliseconds.most, signal)) {
    try {
      const options = { from: next, signal, endsWhenCutOff: true, tellsProgress: true };
      for await (const batch of kv.watch(keys, options)) {
        isConnected = true;
        if (batch.events.length > 0) await showBatch(batch, context);
        next = batch.revision + 1;
      }
    } catch (error) {
      if (signal.aborted || !['unavailable', 'timeout'].includes(errorCode(error))) throw error;
      if (isConnected) log(`watch interrupted; changes will be printed once it resumes: ${(error as Error).message}`);
      isConnected = false;
    }
  }
}

async function showBatch({ revision, events }: WatchBatch, { output, json }: CommandContext): Promise<void> {
  for (const event of json ? [] : events) {
    const isPut = event.kind === 'put';
    const [KEY, VALUE] = isPut ? [showBytes(event.item.key), showBytes(event.item.value)] : [showBytes(event.key), ''];
    const line = `${revision} ${event.kind} ${KEY}${isPut ? `\t${VALUE}` : ''}`;
    output.row({ REVISION: revision, CHANGE: event.kind, KEY, VALUE }, () => line);
  }
  if (json) output.line(JSON.stringify({ revision, events: events.map(eventJson) }));
  await output.flush();
}

function rangeOf(prefix: string | undefined): KeyRange {
  return prefix === undefined ? everyKey : prefixRange(parseBytes(prefix));
}

function readOptions({ revision, stale = false }: ReadFlags) {
  return { stale, revision: revision === undefined ? undefined : parseCount(revision, 'the revision') };
}

function statusJson(status: KvStatus) {
  return {
    engine: status.engine,
    node_id: status.nodeId,
    state: status.role,
    term: status.term,
    leader_id: status.leaderId ?? null,
    commit_index: status.commitIndex,
    last_applied: status.appliedIndex,
    revision: status.revision,
    peers: status.peers.map(({ nodeId, address, nextIndex, matchIndex }) => ({
      node_id: nodeId,
      address,
      next_index: nextIndex,
      match_index: matchIndex,
    })),
  };
}

function statusLines(status: KvStatus): string[] {
  const { engine, nodeId, role, term, leaderId, commitIndex, appliedIndex, revision, peers } = status;
  return [
    `${nodeId} is ${role} in term ${term}, ${leaderId === undefined ? 'without a leader' : `led by ${leaderId}`} (${engine})`,
    `revision ${revision}, committed ${commitIndex}, applied ${appliedIndex}`,
    ...peers.map((peer) => `peer ${peer.nodeId} ${peer.address} has ${peer.matchIndex}, next ${peer.nextIndex}`),
  ];
}

/** Throws `too_large` above the size limit of a transaction. */
async function readAll(input: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  for await (const piece of input) {
    bytes += piece.length;
    if (bytes > kvInputBytesMax) throw new CairnError('too_large', 'the value exceeds the transaction size limit');
    pieces.push(piece);
  }
  return Buffer.concat(pieces);
}
