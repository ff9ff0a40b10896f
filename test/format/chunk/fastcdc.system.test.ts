// FastCDC against published vectors.

import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { gearTable } from '../../../src/format/chunk/gear-table.js';
import { describeShared } from '../../support/runner/shared.js';
import { cut, hashes } from './fastcdc-lengths.js';

describeShared('published vectors', 'vectors/fastcdc2020.txt', (vectors) => {
  const bytes = readFileSync(join(vectors, '../SekienAkashita.jpg'));
  const sections = readFileSync(vectors, 'utf8')
    .split(/^# Seed: /m)
    .slice(1);
  const cases = sections.flatMap((section) => {
    const [seed, ...lines] = section.trim().split('\n');
    const chunks = lines.map((line) => line.split('\t'));
    return hashes.map(({ name, create }) => ({ name: `seed ${seed}, ${name}`, seed: BigInt(seed!), chunks, create }));
  });

  it.each(cases)('$name', ({ seed, chunks, create }) => {
    const lengths = cut([bytes], { min: 4096, average: 16_384, max: 65_535 }, create(gearTable(seed)));
    expect(lengths).toEqual(chunks.map(([, length]) => Number(length)));
    let start = 0;
    for (const [offset, length, sha256] of chunks) {
      expect(start).toBe(Number(offset));
      const chunk = bytes.subarray(start, start + Number(length));
      expect(createHash('sha256').update(chunk).digest('hex')).toBe(sha256);
      start += Number(length);
    }
    expect(start).toBe(bytes.length);
  });
});
