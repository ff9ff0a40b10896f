// cairn stream: publishes, follows, lists and deletes live streams.

import type { Command } from 'commander';
import { summarizeNames } from '../backup/left-out.js';
import { interruptible } from '../base/async/interruptible.js';
import { formatTime } from '../base/clock.js';
import { type BlobHash, formatHash, hashesEqual, toDigest, withheldHash } from '../base/digest.js';
import { CairnError, errorCode, withMessage } from '../base/errors.js';
import type { OutageOptions, StreamClient, StreamStatus } from '../client/services/stream-client.js';
import { addClientCommand, type CommandContext } from './command/command-context.js';
import { formatDuration, parseDuration, parseDurationOrZero } from './command/duration.js';
import { addCommand, type CommandHelp } from './command/help.js';
import { showFields } from './command/show-fields.js';
import { withService } from './command/with-service.js';
import { openInput } from './files/open-input.js';
import { writePieces } from './files/write-pieces.js';
import { count, digestJson, formatDigest, formatPath, parseCount } from './terminal/format.js';

/** How long `publish` and `follow` wait by default for a server that they have reached before. */
const outageSecondsDefault = 15 * 60;

interface OutageFlags {
  /** In seconds. */
  readonly wait?: number;
}

interface PublishFlags extends OutageFlags {
  readonly type?: string;
  readonly keepLive?: boolean;
  readonly keepReading?: boolean;
}

interface FollowFlags extends OutageFlags {
  readonly from?: string;
  readonly now?: boolean;
  readonly output?: string;
}

interface RemoveFlags {
  readonly prefix?: string;
  /** In seconds. */
  readonly olderThan?: number;
  readonly abandoned?: boolean;
  readonly yes?: boolean;
  readonly dryRun?: boolean;
}

const withStreams = withService(({ client }) => client.streams());

export function addStreamCommand(program: Command): void {
  const stream = addCommand(program, 'stream', {
    summary: 'publish and follow live streams',
    details: ['A stream can be read while it is being written. When it ends, it becomes a blob.'],
    examples: ['make | cairn stream publish build-log', 'cairn stream follow build-log'],
  });
  const add = (name: string, help: CommandHelp) => addClientCommand(stream, name, help);
  const keyHelp = 'stream name';
  const waitHelp = `once a server has responded, wait this long through an outage; with 0, give up after 20 reconnects (default: ${formatDuration(outageSecondsDefault)})`;
  add('publish', {
    summary: 'append input to a stream, creating it if needed',
    details: ['At the end of the input, ends the stream and prints its digest.'],
    examples: ["make 2>&1 | cairn stream publish build-log --keep-reading --type 'text/plain; charset=utf-8'"],
  })
    .argument('<key>', keyHelp)
    .argument('[file]', 'input file (default: standard input)')
    .option('--type <type>', 'Content-Type of a new stream for HTTP readers, such as video/webm')
    .option('--keep-live', 'leave the stream open at the end of the input')
    .option(
      '--keep-reading',
      'after a failure, discard the rest of the input so that its writer can finish, and then fail',
    )
    .option('--wait <time>', waitHelp, parseDurationOrZero)
    .action(withStreams(publish));
  add('follow', {
    summary: 'read a stream as it grows, until it ends',
    details: [
      'The file of --output appears only when the stream has ended, and a failure or a signal discards it. To record a stream while it grows, redirect standard output with "> FILE".',
    ],
    examples: ['cairn stream follow build-log --from 1024'],
  })
    .argument('<key>', keyHelp)
    .option('--from <offset>', 'start at this byte offset')
    .option('--now', 'skip existing data, except the latest metadata record, such as a video header')
    .option('-o, --output <file>', 'write to this file once the stream has ended')
    .option('--wait <time>', waitHelp, parseDurationOrZero)
    .action(withStreams(follow));
  add('ls', {
    summary: 'list the streams',
    details: ['Prints "state<tab>bytes<tab>key" for each stream. The state is live or over.'],
    examples: ['cairn stream ls', 'cairn stream ls --prefix logs/'],
  })
    .option('--prefix <text>', 'list only the keys that start with this text')
    .action(
      withStreams(async (streams, context, { prefix }: { prefix?: string }) => {
        for await (const status of streams.list({ prefix, signal: context.signal })) await printRow(context, status);
      }),
    );
  add('status', { summary: 'show the state of a stream', examples: ['cairn stream status build-log'] })
    .argument('<key>', keyHelp)
    .action(
      withStreams(async (streams, context, key: string) => {
        showFields(context, fieldsOf(await streams.status(key, { signal: context.signal })));
      }),
    );
  add('stop', { summary: 'end a stream and print the digest of its blob', examples: ['cairn stream stop build-log'] })
    .argument('<key>', keyHelp)
    .action(withStreams(stop));
  add('rm', {
    summary: 'delete streams, and their blobs if nothing else references them',
    details: [
      'With a key, deletes that stream, even if it is live.',
      'With --prefix or --older-than, deletes the ended streams that match, and prints them like ls. Without --yes, it only counts them, by namespace.',
    ],
    examples: ['cairn stream rm build-log', 'cairn stream rm --prefix logs/ --older-than 30d --abandoned --yes'],
  })
    .argument('[key]', keyHelp)
    .option('--prefix <text>', 'delete the streams whose keys start with this text')
    .option('--older-than <time>', 'delete the streams that ended at least this long ago, such as 30d', parseDuration)
    .option('--abandoned', 'with --older-than, also delete live streams that have had no write for that long')
    .option('--yes', 'confirm the deletion of the matching streams')
    .option('--dry-run', 'print the matching streams without deleting them')
    .action(withStreams(remove));
}

function outageOptions({ signal, log }: CommandContext, seconds = outageSecondsDefault): OutageOptions {
  if (seconds === 0) return { signal };
  return {
    signal,
    outageMilliseconds: seconds * 1000,
    onOutage: ({ message }) => log(`warning: retrying for up to ${formatDuration(seconds)}: ${message}`),
  };
}

async function publish(
  streams: StreamClient,
  context: CommandContext,
  key: string,
  path: string | undefined,
  { type, keepLive, keepReading, wait }: PublishFlags,
): Promise<void> {
  const input = (await openInput(path))[Symbol.asyncIterator]();
  let readBytes = 0;
  let isUnreadable = false;
  // Without a `return`, a failed publisher leaves the input open.
  const next = async () => {
    const result = await input.next().catch((error: unknown) => {
      isUnreadable = true;
      throw error;
    });
    if (!result.done) readBytes += result.value.length;
    return result;
  };
  const pieces = { [Symbol.asyncIterator]: () => ({ next }) };
  let start: number | undefined;
  let storedBytes = 0;
  const onStored = (end: number) => {
    start ??= end;
    storedBytes = end - start;
  };
  try {
    const options = { ...outageOptions(context, wait), contentType: type, stopAtEnd: !keepLive, onStored };
    const end = await streams.publish(key, pieces, options);
    if (!keepLive) printDigest(context, end);
  } catch (error) {
    if (!keepReading || isUnreadable || context.signal.aborted) throw error;
    const { message } = error as Error;
    context.log(`warning: discarding the rest of the input: ${message}`);
    for await (const _piece of interruptible(pieces, context.signal));
    // The server may have stored bytes whose acknowledgement never arrived.
    const loss = `up to ${count(readBytes - storedBytes, 'byte', 'bytes')} of the input lost, from offset ${storedBytes}`;
    throw withMessage(error, `${readBytes === storedBytes ? 'all input was published' : loss}: ${message}`);
  }
}

async function stop(streams: StreamClient, context: CommandContext, key: string): Promise<void> {
  printDigest(context, await streams.stop(key, { waitForBlob: true, signal: context.signal }));
}

function printDigest(
  { output, json, log }: CommandContext,
  { blob, size }: { readonly blob?: BlobHash | undefined; readonly size: number },
): void {
  const digest = toDigest(blob!, size);
  if (hashesEqual(digest.hash, withheldHash))
    log('warning: the digest is withheld, because you may not read this stream');
  output.line(json ? JSON.stringify(digestJson(digest)) : formatDigest(digest));
}

async function follow(
  streams: StreamClient,
  context: CommandContext,
  key: string,
  { from, now, output, wait }: FollowFlags,
): Promise<void> {
  if (now && from !== undefined) throw new CairnError('invalid_argument', '--from and --now are mutually exclusive');
  const start = now ? undefined : parseCount(from ?? '0', '--from');
  const onBeyondEnd = (offset: number, size: number) =>
    context.log(`warning: offset ${offset} is beyond the stream's end at ${size}: any bytes between them are skipped`);
  async function* pieces() {
    for await (const { bytes } of streams.follow(key, { ...outageOptions(context, wait), from: start, onBeyondEnd }))
      yield bytes;
  }
  await writePieces(context, { path: output, label: 'follow', pieces: pieces() });
}

async function remove(
  streams: StreamClient,
  context: CommandContext,
  key: string | undefined,
  flags: RemoveFlags,
): Promise<void> {
  const { prefix, olderThan, abandoned, dryRun } = flags;
  const refuse = (message: string) => new CairnError('invalid_argument', message);
  const hasFilter = prefix !== undefined || olderThan !== undefined;
  if (hasFilter === (key !== undefined)) throw refuse('pass either a key, or --prefix, --older-than or both');
  // An unset shell variable must not delete all streams.
  if (prefix === '') throw refuse('--prefix must not be empty');
  if (abandoned && olderThan === undefined) throw refuse('--abandoned requires --older-than');
  if (key === undefined) return removeMatching(streams, context, flags);
  if (dryRun) throw refuse('--dry-run requires --prefix or --older-than');
  await streams.remove(key, { signal: context.signal });
}

/** Stops at the first failure. */
async function removeMatching(
  streams: StreamClient,
  context: CommandContext,
  { prefix, olderThan, abandoned, yes, dryRun }: RemoveFlags,
): Promise<void> {
  const { signal, clock, log } = context;
  const latest = olderThan === undefined ? Number.POSITIVE_INFINITY : clock.now() - olderThan * 1000;
  let matchingCount = 0;
  const selected = new StreamTally(prefix);
  let liveCount = 0;
  for await (const status of streams.list({ prefix, signal })) {
    if (status.changedAt > latest) continue;
    if (status.isLive && !abandoned) {
      liveCount++;
      continue;
    }
    matchingCount++;
    if (yes && !dryRun && !(await removeIfUnchanged(streams, status, signal))) continue;
    selected.add(status.key);
    if (yes || dryRun) await printRow(context, status);
  }
  if (liveCount > 0)
    log(`skipped ${count(liveCount, 'live stream', 'live streams')}: --older-than with --abandoned deletes idle ones`);
  if (matchingCount === 0) return log('no stream that you may read matches');
  if (yes || dryRun) return log(`${dryRun ? 'would delete' : 'deleted'} ${selected.describe()}`);
  throw new CairnError(
    'failed_precondition',
    `this would permanently delete ${selected.describe()}: confirm with --yes`,
  );
}

/** Counts streams by the namespace in which the prefix ends, since `logs` also matches the keys of `logs-prod`. */
class StreamTally {
  readonly #counts = new Map<string, number>();
  #total = 0;

  constructor(private readonly prefix = '') {}

  add(key: string): void {
    const next = key.indexOf('/', this.prefix.length - 1);
    const namespace = key.slice(0, Math.max(0, next < 0 ? key.lastIndexOf('/') : next));
    this.#counts.set(namespace, (this.#counts.get(namespace) ?? 0) + 1);
    this.#total++;
  }

  describe(): string {
    const parts = [...this.#counts].map(([name, n]) => `${n} in ${name === '' ? 'no namespace' : formatPath(name)}`);
    return count(this.#total, 'stream', 'streams') + (parts.length === 0 ? '' : ` (${summarizeNames(parts)})`);
  }
}

/** Returns false if another client has written or deleted the stream since it was listed. */
async function removeIfUnchanged(streams: StreamClient, status: StreamStatus, signal: AbortSignal): Promise<boolean> {
  try {
    await streams.remove(status.key, { ifUnchanged: status, signal });
    return true;
  } catch (error) {
    if (errorCode(error) === 'conflict' || errorCode(error) === 'not_found') return false;
    throw withMessage(error, `${formatPath(status.key)}: ${(error as Error).message}`);
  }
}

async function printRow({ output, json }: CommandContext, status: StreamStatus): Promise<void> {
  const { size, key } = status;
  if (json) output.line(JSON.stringify(fieldsOf(status)));
  else output.row({ STATE: stateOf(status), BYTES: size, KEY: formatPath(key) });
  await output.ready();
}

function stateOf({ isLive }: StreamStatus): string {
  return isLive ? 'live' : 'over';
}

function fieldsOf(status: StreamStatus): Readonly<Record<string, string | number>> {
  const { key, size, contentType, startedAt, stoppedAt, bitRate, readers, nodeId, blob } = status;
  return {
    key,
    state: stateOf(status),
    size,
    started: formatTime(startedAt),
    ...(stoppedAt !== undefined && { stopped: formatTime(stoppedAt) }),
    ...(contentType !== '' && { type: contentType }),
    ...(status.isLive && { bitRate, node: nodeId }),
    readers,
    ...(blob !== undefined && { digest: formatHash(blob) }),
  };
}
