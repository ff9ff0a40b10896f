// The node's persistent identity. The id is generated once, at random, and never reused, because other nodes rely on
// the votes and acknowledgements given under it. A node that has participated must never rejoin without its log.

import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import type { Random } from '../../base/random.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import { readSmallFile } from '../../lib/log/small-file.js';
import type { NodeId } from '../../lib/raft/node-id.js';

export interface NodeIdentity {
  readonly id: NodeId;
  readonly name: string;
  /** Whether the node has created its log, and so may have voted or acknowledged entries. */
  readonly hasBegun: boolean;
  /** Set while the node's group is on probation; see probation.ts. */
  readonly isOnProbation?: true | undefined;
}

const fileName = 'NODE';

/** Throws `failed_precondition` if the directory belongs to a node of another name. */
export async function openNodeFile(
  fs: FileSystem,
  directory: string,
  name: string,
  random: Random,
): Promise<NodeIdentity> {
  await fs.makeDirectory(directory);
  const found = await readNodeFile(fs, directory);
  if (found !== undefined && found.name !== name) {
    throw new CairnError(
      'failed_precondition',
      `${directory} belongs to node ${found.name}, not ${name}: a node cannot be renamed`,
    );
  }
  if (found !== undefined) return found;
  // Never 0, which means "no node".
  const id = 1 + Buffer.from(random.bytes(6)).readUIntBE(0, 6);
  const made = { id, name, hasBegun: false };
  await writeNodeFile(fs, directory, made);
  return made;
}

/** Durable when it resolves. */
export function writeNodeFile(fs: FileSystem, directory: string, identity: NodeIdentity): Promise<void> {
  return replaceFile(fs, join(directory, fileName), Buffer.from(`${JSON.stringify(identity)}\n`));
}

/** Undefined if there is no such file. */
export async function readNodeFile(fs: FileSystem, directory: string): Promise<NodeIdentity | undefined> {
  const path = join(directory, fileName);
  const bytes = await readSmallFile(fs, path);
  if (bytes === undefined) return undefined;
  try {
    const { id, name, hasBegun, isOnProbation } = JSON.parse(`${bytes}`) as NodeIdentity;
    if (!Number.isSafeInteger(id) || id < 1 || typeof name !== 'string') throw new Error('invalid node id or name');
    return { id, name, hasBegun, isOnProbation };
  } catch (cause) {
    throw new CairnError('corrupt', `${path} is damaged`, { cause });
  }
}
