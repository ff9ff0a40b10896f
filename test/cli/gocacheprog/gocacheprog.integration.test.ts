import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { expectHit, startProgram, startServer } from './go-command.js';

it('shares outputs of any size with another directory, and keeps their time', async () => {
  const url = await startServer();
  const outputs = [0, 1, 2, 3, 3_000_001, ...Array<number>(60).fill(5000)].map((size) => randomBytes(size));
  const first = startProgram(url);
  expect(await first.get('0')).toMatchObject({ Miss: true });
  await Promise.all(outputs.map((output, index) => first.put(`${index}`, output)));
  const { Time: time } = await first.get('1');
  expect(await first.close()).toEqual([]);
  const second = startProgram(url);
  await Promise.all(outputs.map(async (output, index) => expectHit(await second.get(`${index}`), output)));
  expect((await second.get('1')).Time).toBe(time);
  expect(await second.close()).toEqual([]);
});
