// Saves the history of the metrics on the local disk (docs/reference/formats.md, "History").

import { join } from 'node:path';
import type { Sample } from '../../base/monitoring/history.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { readFrames, writeFrames } from '../../lib/log/frame-file.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import type { HistoryStorage } from './history-recorder.js';

/** Increment this when the fields of a sample change, or the bounds of its histograms. */
const format = 1;
/** With less free space, the history is not saved. */
const historyFreeBytesMin = 64 * 1024 * 1024;

interface Saved {
  readonly format: number;
  readonly samples: readonly Sample[];
}

export function historyFile(fs: FileSystem, directory: string): HistoryStorage {
  const path = join(directory, 'history');
  return {
    async load() {
      const saved = await readFrames(fs, path, async (next) => decodeJsonRow(await next()) as Saved);
      return saved?.format === format ? saved.samples : [];
    },
    async save(samples) {
      // The last free space is for deletions and compaction.
      const { totalBytes, freeBytes } = await fs.space(directory);
      if (totalBytes > 0 && freeBytes < historyFreeBytesMin) return;
      await writeFrames(fs, path, [encodeJsonRow({ format, samples } satisfies Saved)]);
    },
  };
}
