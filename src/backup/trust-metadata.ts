// Lets a repository with distrusted metadata prune again, once its blobs show that the metadata hides no snapshot.

import { formatTime } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { findUnlisted } from './find-unlisted.js';
import { summarizeNames } from './left-out.js';
import { type BackupRepository, newRepositoryAdvice } from './repository.js';

/** Throws `corrupt` if the metadata lacks a snapshot, or still has a damaged file. */
export async function trustMetadata(repository: BackupRepository, kinds: DataKinds): Promise<void> {
  if (!repository.isDistrusted) return;
  const listed = await Array.fromAsync(repository.list());
  const unlisted = await findUnlisted(repository.store, kinds, listed, 0);
  if (unlisted.length === 0) return repository.trust();
  const times = summarizeNames(unlisted.map(({ storedAt }) => formatTime(storedAt)));
  throw new CairnError('corrupt', `the metadata lacks the snapshots of ${times}: ${newRepositoryAdvice}`);
}
