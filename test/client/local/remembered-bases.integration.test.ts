import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { rememberBase, rememberedBase, rememberedBasesCountMax } from '../../../src/client/local/remembered-bases.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { withDirectory } from '../../support/stores/local-store.js';

const hashOf = (text: string) => hashBytes(Buffer.from(text));

afterEach(() => void vi.unstubAllEnvs());

it('returns the latest base of a path, and ignores a damaged or unwritable cache', () =>
  withDirectory(async (directory) => {
    vi.stubEnv('XDG_CACHE_HOME', directory);
    rememberBase('a', { kind: 'blob', hash: hashOf('1') });
    expect(rememberedBase(join(process.cwd(), 'a'))).toEqual(hashOf('1'));
    rememberBase('a', { kind: 'manifest', hash: hashOf('2') });
    expect(rememberedBase('a')).toEqual({ manifest: hashOf('2') });
    const folder = join(directory, 'cairn/bases');
    const file = join(folder, (await readdir(folder))[0]!);
    await writeFile(file, 'x', { flag: 'r+' });
    expect(rememberedBase('a')).toBeUndefined();
    vi.stubEnv('XDG_CACHE_HOME', file);
    rememberBase('a', { kind: 'blob', hash: hashOf('1') });
    expect(rememberedBase('a')).toBeUndefined();
  }));

it('forgets the oldest paths of a full cache file', () =>
  withDirectory(async (directory) => {
    vi.stubEnv('XDG_CACHE_HOME', directory);
    const paths: string[] = [];
    for (let i = 0; paths.length <= rememberedBasesCountMax; i++) if (hashOf(`/${i}`)[0] === 0) paths.push(`/${i}`);
    for (const path of paths) rememberBase(path, { kind: 'blob', hash: hashOf(path) });
    expect(paths.map(rememberedBase)).toEqual([undefined, ...paths.slice(1).map(hashOf)]);
  }));
