// The notes of one node, in memory.

import { type BlobHash, type Digest, hashKey, toDigest } from '../../src/base/digest.js';
import { type FoundNote, type Note, type OwnNotes, writeMissing } from '../../src/base/key-record-store.js';

export class MemoryNotes implements OwnNotes {
  onWritten: (note: Digest) => void = () => {};
  readonly #notes = new Map<string, FoundNote>();
  #writes = 0;

  get count(): number {
    return this.#notes.size;
  }

  async read(keys: readonly BlobHash[]): Promise<(Uint8Array | undefined)[]> {
    return keys.map((key) => this.#notes.get(hashKey(key))?.bytes);
  }

  async write(notes: readonly Note[], replaces?: Parameters<OwnNotes['write']>[1]): Promise<void> {
    for (const note of notes) {
      const known = this.#notes.get(hashKey(note.key))?.bytes;
      if (known !== undefined && replaces?.(known, note) === false) continue;
      this.#notes.set(hashKey(note.key), { ...note, version: `${++this.#writes}` });
      this.onWritten(toDigest(note.key, note.bytes.length));
    }
  }

  keep(notes: readonly Note[]): Promise<void> {
    return writeMissing(this, notes);
  }

  written(_key: BlobHash, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => signal.addEventListener('abort', () => resolve()));
  }

  async list(after: BlobHash | undefined, limit: number, end?: BlobHash): Promise<FoundNote[]> {
    return [...this.#notes.values()]
      .sort((a, b) => Buffer.compare(a.key, b.key))
      .filter(({ key }) => after === undefined || Buffer.compare(key, after) > 0)
      .filter(({ key }) => end === undefined || Buffer.compare(key, end) <= 0)
      .slice(0, limit);
  }

  async delete(keys: readonly BlobHash[]): Promise<boolean[]> {
    return keys.map((key) => this.#notes.delete(hashKey(key)));
  }

  async drop(notes: readonly FoundNote[], isHeld: (key: BlobHash) => boolean): Promise<number> {
    const stale = notes.filter(
      ({ key, version }) => this.#notes.get(hashKey(key))?.version === version && !isHeld(key),
    );
    await this.delete(stale.map(({ key }) => key));
    return stale.length;
  }
}
