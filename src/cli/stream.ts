// cairn stream: live streams, which are read while they are written.

import type { Command } from 'commander';
import { formatTime } from '../base/clock.js';
import { formatHash, toDigest } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import type { StreamClient, StreamStatus } from '../client/services/stream-client.js';
import { addSharedOptions, type CommandContext, runCommand } from './command/command-context.js';
import { openInput } from './files/open-input.js';
import { writePieces } from './files/write-pieces.js';
import { digestJson, formatDigest, formatPath, parseCount } from './terminal/format.js';

interface PublishFlags {
  readonly type?: string;
  readonly keepLive?: boolean;
}

interface FollowFlags {
  readonly from?: string;
  readonly now?: boolean;
  readonly output?: string;
}

export function addStreamCommand(program: Command): void {
  const stream = program
    .command('stream')
    .description('live streams, which are read while they are written: publish, follow, ls, status, stop, rm');
  const add = (name: string, description: string) => addSharedOptions(stream.command(name)).description(description);

  add('publish', 'append the input to a stream as it comes, and begin the stream if there is none; prints its digest')
    .argument('<key>', 'the name of the stream')
    .argument('[file]', 'by default standard input')
    .option('--type <type>', 'what a new stream is to those who read it over HTTP, as in video/webm')
    .option('--keep-live', 'at the end of the input, leave the stream open for more')
    .action((key: string, path: string | undefined, flags: PublishFlags, command: Command) =>
      run(command, (streams, context) => publish(streams, context, key, path, flags)),
    );
  add('follow', 'write the bytes of a stream, and go on as it grows, until it is over')
    .argument('<key>')
    .option('--from <offset>', 'begin behind so many bytes')
    .option('--now', 'begin with the latest metadata, and what comes from now on')
    .option('-o, --output <file>', 'write to this file instead of standard output')
    .action((key: string, flags: FollowFlags, command: Command) =>
      run(command, (streams, context) => follow(streams, context, key, flags)),
    );
  add('ls', 'print "state<tab>bytes<tab>key" for every stream').action((_: object, command: Command) =>
    run(command, async (streams, { signal, output, json }) => {
      for await (const status of streams.list({ signal })) {
        output.line(
          json ? JSON.stringify(fieldsOf(status)) : [stateOf(status), status.size, formatPath(status.key)].join('\t'),
        );
        await output.room();
      }
    }),
  );
  add('status', 'print what is known of a stream')
    .argument('<key>')
    .action((key: string, _: object, command: Command) =>
      run(command, async (streams, { signal, output, json }) => {
        const fields = fieldsOf(await streams.status(key, { signal }));
        if (json) output.line(JSON.stringify(fields));
        else for (const [name, value] of Object.entries(fields)) output.line(`${name}\t${formatPath(String(value))}`);
      }),
    );
  add('stop', 'end a stream, and print the digest that it has as a blob')
    .argument('<key>')
    .action((key: string, _: object, command: Command) =>
      run(command, (streams, context) => stop(streams, context, key)),
    );
  add('rm', 'remove a stream, and its blob unless something else needs that')
    .argument('<key>')
    .action((key: string, _: object, command: Command) =>
      run(command, (streams, { signal }) => streams.remove(key, { signal })),
    );
}

async function publish(
  streams: StreamClient,
  context: CommandContext,
  key: string,
  path: string | undefined,
  { type, keepLive }: PublishFlags,
): Promise<void> {
  const { signal } = context;
  await streams.publish(key, await openInput(path), { contentType: type, signal });
  if (!keepLive) await stop(streams, context, key);
}

async function stop(streams: StreamClient, { signal, output, json }: CommandContext, key: string): Promise<void> {
  const { blob, size } = await streams.stop(key, { waitForBlob: true, signal });
  const digest = toDigest(blob!, size);
  output.line(json ? JSON.stringify(digestJson(digest)) : formatDigest(digest));
}

async function follow(
  streams: StreamClient,
  context: CommandContext,
  key: string,
  { from, now, output }: FollowFlags,
): Promise<void> {
  if (now && from !== undefined) throw new CairnError('invalid_argument', 'give either --from or --now');
  const start = now ? undefined : parseCount(from ?? '0', '--from');
  async function* pieces() {
    for await (const { bytes } of streams.follow(key, { from: start, signal: context.signal })) yield bytes;
  }
  await writePieces(context, { path: output, label: 'follow', pieces: pieces() });
}

function stateOf({ isLive }: StreamStatus): string {
  return isLive ? 'live' : 'over';
}

function fieldsOf(status: StreamStatus): Readonly<Record<string, string | number>> {
  const { key, size, contentType, startedAt, stoppedAt, bitRate, readers, nodeId, blob } = status;
  return {
    ...{ key, state: stateOf(status), size, started: formatTime(startedAt) },
    ...(stoppedAt !== undefined && { stopped: formatTime(stoppedAt) }),
    ...(contentType !== '' && { type: contentType }),
    ...(status.isLive && { bitRate, node: nodeId }),
    readers,
    ...(blob !== undefined && { digest: formatHash(blob) }),
  };
}

function run(
  command: Command,
  work: (streams: StreamClient, context: CommandContext) => Promise<void>,
): Promise<never> {
  return runCommand(command, async (context) => work(await context.client.streams(), context));
}
