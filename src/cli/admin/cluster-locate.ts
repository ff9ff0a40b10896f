// cairn cluster locate: reports the state of each replica of a blob.

import { formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { CommandContext } from '../command/command-context.js';
import { blobsOf } from '../command/digest-argument.js';

/** Fails for each blob that has no reachable replica. */
export async function locateBlobs(context: CommandContext, digests: readonly string[]): Promise<void> {
  const { client, signal, output, json } = context;
  const blobs = await blobsOf(context, digests, (error, fields) => context.fail(error, fields));
  for (const [at, replicas] of (await (await client.cluster()).locate(blobs, signal)).entries()) {
    const digest = formatHash(blobs[at]!);
    if (json) output.line(JSON.stringify({ digest, replicas }));
    else
      for (const { nodeId, role, copy } of replicas)
        output.row({ DIGEST: digest, NODE: nodeId, ROLE: role, STATE: copy });
    if (replicas.some(({ copy }) => copy === 'present')) continue;
    const isKnown = replicas.every(({ copy }) => copy === 'missing');
    const error = isKnown
      ? new CairnError('not_found', `no node has ${digest}`)
      : new CairnError('unavailable', `no reachable node has ${digest}`);
    context.fail(error, { digest });
  }
}
