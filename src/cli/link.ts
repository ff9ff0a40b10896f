// cairn link: prints a URL that reads one thing, or uploads one blob or file, without credentials.

import { type Command, InvalidArgumentError, Option } from 'commander';
import { formatTime } from '../base/clock.js';
import { isHashText, parseHash, toDigest } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import type { LinkTarget } from '../client/services/access-client.js';
import { parseBytes } from '../server/config/parse-settings.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { blobOf, mayBeDigest } from './command/digest-argument.js';
import { parseDuration } from './command/duration.js';
import { withFileClient } from './command/with-service.js';

interface LinkFlags {
  readonly expires?: number;
  readonly file?: boolean;
  readonly tree?: boolean;
  readonly upload?: number;
  readonly uploadFile?: number;
  readonly contentType?: string;
  readonly overwrite?: boolean;
  readonly inline?: boolean;
  readonly downloadAs?: string;
  readonly stable?: number;
}

const notReadingFiles = ['tree', 'upload', 'uploadFile'];

export function addLinkCommand(program: Command): void {
  addClientCommand(program, 'link', {
    summary: 'print a URL that reads a blob, file or tree without credentials',
    details: [
      'The link stays on the current version. It ends when it expires, or with the login, token or rights that it was made with. Anyone with the URL can use it.',
      'With --upload, a PUT to the URL stores exactly the blob with this digest and size. With --upload-file, it stores the file of this name.',
    ],
    examples: [
      'cairn link web/demo.mp4 --expires 2d',
      'cairn link web/site@3',
      'cairn link blake3:HASH --upload 1048576',
      'cairn link web/report.pdf --inline --stable 1d',
      'cairn link web/inbox/scan.pdf --upload-file 20MiB --content-type application/pdf',
    ],
  })
    .argument('<target>', 'digest of a blob, name or ID of a file, or name of a tree')
    .option(
      '--expires <time>',
      'lifetime, such as 30m, 12h or at most 30d (default: 1h, or twice --stable)',
      parseDuration,
    )
    .addOption(new Option('--file', 'the target is a file').conflicts(['tree', 'upload']))
    .addOption(new Option('--tree', 'the target is the name or the digest of a tree').conflicts('upload'))
    .addOption(
      new Option('--upload <bytes>', 'make a link that uploads the blob, which has this size')
        .argParser(parseSize)
        .conflicts('stable'),
    )
    .addOption(
      new Option('--upload-file <size>', 'make a link that uploads the file, with at most this size, such as 20MiB')
        .argParser(parseLimit)
        .conflicts(['tree', 'upload', 'stable']),
    )
    .option('--content-type <type>', 'with --upload-file: accept only this type')
    .option('--overwrite', 'with --upload-file: allow new versions of an existing file')
    .addOption(
      new Option('--inline', 'let browsers show the file, with its stored type').conflicts([
        'downloadAs',
        ...notReadingFiles,
      ]),
    )
    .addOption(
      new Option('--download-as <name>', 'let browsers save the file under this name').conflicts(notReadingFiles),
    )
    .option(
      '--stable <time>',
      'print the same URL throughout each period of this length, and let browsers cache its content',
      parseDuration,
    )
    .action(withContext(link));
}

function parseSize(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError("expected the blob's exact size in bytes");
  return Number(text);
}

function parseLimit(text: string): number {
  try {
    return parseBytes(text);
  } catch {
    throw new InvalidArgumentError('expected the largest size of the file, such as 20MiB');
  }
}

async function link(context: CommandContext, text: string, flags: LinkFlags): Promise<void> {
  const { client, output, json, log, signal } = context;
  const target = { ...(await targetOf(context, text, flags)), ...(flags.stable && { stableSeconds: flags.stable }) };
  const { url, expiresAt } = await (await client.access()).createLink(target, flags.expires, { signal });
  output.line(json ? JSON.stringify({ url, expires_at: formatTime(expiresAt) }) : url);
  if (!json) log(`valid until ${formatTime(expiresAt)}`);
}

async function targetOf(context: CommandContext, text: string, flags: LinkFlags): Promise<LinkTarget> {
  const { file, tree, upload, uploadFile: bytesMax, contentType, overwrite, inline, downloadAs } = flags;
  if (bytesMax !== undefined) return { uploadFile: text, bytesMax, contentType, overwrite };
  if (contentType !== undefined || overwrite)
    throw new CairnError('invalid_argument', '--content-type and --overwrite need --upload-file');
  if (upload !== undefined) return { upload: toDigest(parseHash(text), upload) };
  if (file || inline || downloadAs) return { file: text, inline, downloadAs };
  if (isHashText(text)) return tree ? { tree: parseHash(text) } : { blob: parseHash(text) };
  if (tree) return { tree: text };
  if (/^f_[0-9a-f]{16}$/.test(text)) return { file: text };
  const [isFile, isTree] = await Promise.all([hasFile(context, text), hasTree(context, text)]);
  if (isFile && isTree) {
    throw new CairnError('invalid_argument', `${JSON.stringify(text)} is a file and a tree: pass --file or --tree`);
  }
  if (isFile || isTree) return isFile ? { file: text } : { tree: text };
  if (mayBeDigest(text)) return { blob: await blobOf(context, text) };
  throw new CairnError('not_found', `there is no file or tree ${JSON.stringify(text)} on the server`);
}

async function hasFile(context: CommandContext, name: string): Promise<boolean> {
  return (await withFileClient(context, (client) => client.find(name))) !== undefined;
}

async function hasTree({ client, signal }: CommandContext, name: string): Promise<boolean> {
  try {
    await (await client.namedTrees()).find(name, { signal });
    return true;
  } catch (error) {
    // Not every file name is a valid tree name.
    if (['not_found', 'invalid_argument'].includes(errorCode(error))) return false;
    throw error;
  }
}
