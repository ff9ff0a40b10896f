import { expect, it } from 'vitest';
import { CairnError } from '../../../../src/base/errors.js';
import { refuseNestedPrefix } from '../../../../src/store/bucket/format/nested-prefix.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';

const query = '?endpoint=http://127.0.0.1:9000/log';
const stores = [`s3://one/cairn${query}`, `s3://two${query}`, `s3://two/log/existing${query}`];

async function open(url: string) {
  const objects = new MemoryObjectStore(new Map(stores.includes(url) ? [['CAIRN', Uint8Array.of(1)]] : []));
  if (url.startsWith('s3://private')) objects.get = () => Promise.reject(new CairnError('storage', 'access denied'));
  return objects;
}

it.each(['one/cairn/saved', 'one/cairn/known/', 'one/cairn/log/daily', 'two/promises'])('refuses %s', (path) =>
  expect(refuseNestedPrefix(`s3://${path}${query}`, open)).rejects.toMatchObject({ code: 'failed_precondition' }),
);

it.each(['one/cairn', 'one/cairn/backup', 'one/saved', 'two', 'two/logs', 'two/log/existing', 'private/saved'])(
  'accepts %s',
  (path) => expect(refuseNestedPrefix(`s3://${path}${query}`, open)).resolves.toBeUndefined(),
);
