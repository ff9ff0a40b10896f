// cairn move: live migration to another server, which may use another backend. Blobs are pre-copied while the source
// keeps serving. The source then enters maintenance mode, the remaining blobs and all names are copied, and the result
// is verified.

import type { Command } from 'commander';
import { findLeftOut, summarizeNames } from '../../backup/left-out.js';
import { formatHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import type { CairnClient } from '../../client/cairn-client.js';
import { connect } from '../../client/connect.js';
import type { ServerNode } from '../../client/services/cluster-client.js';
import type { Copied } from '../../store/copy/copy-blobs.js';
import { addClientCommand, type CommandContext, withBackgroundContext } from '../command/command-context.js';
import { connection } from '../command/connection.js';
import { viewOf } from '../server-view.js';
import { count, formatBytes } from '../terminal/format.js';
import { copyNames, hasOwnNames } from './meta-transfer.js';
import { checkCopied, findUnmoved, moveBlobs, moveKeyRecords } from './move-blobs.js';

interface MoveFlags {
  readonly toToken?: string;
  readonly replace?: boolean;
  readonly withoutAccounts?: boolean;
}

export function addMoveCommand(program: Command): void {
  addClientCommand(program, 'move', {
    summary: 'migrate all blobs and names to another server',
    details: [
      'The source keeps serving during the bulk copy. It is then put into maintenance mode for a final pass, and stays in it. The destination may use another backend, such as a bucket. An interrupted move can be run again.',
    ],
    examples: ['cairn move http://new:9000 --server http://old:9000'],
  })
    .argument('<destination>', 'URL of the destination server')
    .option('--replace', "replace all the destination's names, versions and namespace settings with the source's")
    .option('--without-accounts', 'do not fail if the destination lacks accounts of the source; it keeps its own')
    .option('--to-token <token>', 'authenticate to the destination with this token')
    .action(withBackgroundContext(move));
}

async function move(context: CommandContext, server: string, flags: MoveFlags): Promise<void> {
  const { toToken, replace = false, withoutAccounts = false } = flags;
  const { client, signal, output, json } = context;
  const { url, urls, options } = await connection({ server, ...(toToken !== undefined && { token: toToken }) });
  const to = connect(urls, options);
  context.cancelOnHangUp();
  try {
    await checkDestination(context, to, url);
    const [names, newNames] = await Promise.all([client.metadata(), to.metadata()]);
    const refuseOwnNames = async () => {
      if (replace || !(await hasOwnNames(newNames, names))) return;
      throw new CairnError(
        'failed_precondition',
        `${url} has names, versions or namespace settings that differ from those on the source: --replace overwrites or deletes them`,
      );
    };
    await refuseOwnNames();
    // Until the names arrive, nothing on the destination references the collectable blobs.
    const release = await (await to.retention()).holdParts({ signal });
    // The second pass copies only what was written during the first.
    let copied = sum(await copy(context, to), await copy(context, to));
    await moveKeyRecords(client, to, signal);
    // A client may have written to the destination in the meantime.
    await refuseOwnNames();
    await withoutWrites(context, async () => {
      copied = sum(copied, await copy(context, to));
      await moveKeyRecords(client, to, signal);
      let changed = 0;
      // Names can still change in maintenance mode, so repeat until a pass finds no difference.
      for (let more = 1; more > 0; changed += more) more = await copyNames(names, newNames, signal);
      const checked = await checkCopied(client, to, signal);
      const leftOut = await findMissing(context, to, withoutAccounts);
      release();
      for (const error of leftOut) context.fail(error);
      const has = leftOut.length === 0 ? 'everything' : 'everything else';
      if (json) output.line(JSON.stringify({ ...copied, checked, names: changed }));
      else {
        output.line(`${count(copied.blobs, 'blob', 'blobs')} copied, ${formatBytes(copied.bytes)}; ${checked} checked`);
        output.line(`${url} has ${has}: restart it and point all clients to it. The source stays in maintenance mode`);
      }
    });
  } finally {
    to.close();
  }
}

/** Returns an error for each thing that could not be migrated. */
async function findMissing({ client, signal }: CommandContext, to: CairnClient, withoutAccounts: boolean) {
  const { dataKinds } = await import('../../server/data-kinds.js');
  const errors = withoutAccounts
    ? []
    : await findLeftOut(dataKinds, await viewOf(client, signal), await viewOf(to, signal));
  const damaged = (await findUnmoved(client, to, signal)).map(({ hash }) => formatHash(hash));
  if (damaged.length > 0)
    errors.push(new CairnError('corrupt', `not moved, because damaged on the source: ${summarizeNames(damaged)}`));
  return errors;
}

/** Throws unless the destination accepts its credentials, and is another deployment. */
async function checkDestination({ client, signal }: CommandContext, to: CairnClient, url: string): Promise<void> {
  const from = await (await client.cluster()).info(signal);
  const other = await (await to.cluster()).info(signal).catch((cause: Error) => {
    if (errorCode(cause) !== 'unauthenticated') throw cause;
    const message = `${url}: ${cause.message}; pass an admin's token for that server with --to-token`;
    // An error without a subject would get advice about the source's credentials.
    throw new CairnError('unauthenticated', message, { cause, subject: { kind: 'node', id: url } });
  });
  if (from.clusterName !== other.clusterName) return;
  throw new CairnError('invalid_argument', 'the source and the destination are the same deployment');
}

async function copy(context: CommandContext, to: CairnClient): Promise<Copied> {
  const progress = context.startProgress('copying');
  try {
    return await moveBlobs(context.client, to, { signal: context.signal, progress });
  } finally {
    progress.stop();
  }
}

const sum = (a: Copied, b: Copied): Copied => ({ blobs: a.blobs + b.blobs, bytes: a.bytes + b.bytes });

/** Puts all nodes into maintenance mode and runs `work`. Restores their previous states only if that fails. */
async function withoutWrites({ client, signal, fail }: CommandContext, work: () => Promise<void>): Promise<void> {
  const cluster = await client.cluster();
  const ordered: ServerNode[] = [];
  try {
    for (const node of await cluster.nodes({}, signal)) {
      if (node.status === 'maintenance') continue;
      ordered.push(node);
      await cluster.order(node.nodeId, 'maintenance');
    }
    await work();
  } catch (error) {
    for (const { nodeId, status } of ordered) {
      await cluster.order(nodeId, status === 'draining' ? 'draining' : 'online').catch((cause: unknown) => {
        const advice = `once it is reachable, run "cairn cluster maintenance ${nodeId} off"`;
        fail(new CairnError('unavailable', `${nodeId} is still in maintenance mode: ${advice}`, { cause }));
      });
    }
    throw error;
  }
}
