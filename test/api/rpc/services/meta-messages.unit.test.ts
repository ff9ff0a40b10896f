import { create } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import {
  fromMetaCompare,
  fromMetaOperation,
  PageFitter,
  toMetaEvent,
  toMetaItem,
} from '../../../../src/api/rpc/services/meta-messages.js';
import {
  MetaCompareSchema,
  MetaComparison,
  MetaOperationSchema,
} from '../../../../src/gen/cairn/v1/meta_service_pb.js';
import { textKey } from '../../../../src/meta/keys.js';

const item = (key: string) => ({
  key: textKey(key),
  value: textKey('value'),
  createRevision: 1,
  revision: 2,
  version: 2,
});

it.each([
  ['auth/key', 0],
  ['auth/account/root', 0],
  ['auth', 5],
  ['author', 5],
  ['file/auth/', 5],
])('for %s, %i bytes of the value are sent', (key, bytes) => {
  expect(toMetaItem(item(key)).value).toHaveLength(bytes);
  expect(toMetaEvent({ kind: 'put', item: item(key) }).item?.value).toHaveLength(bytes);
});

it.each([
  ['auth/account/root', 5],
  ['auth/key', 0],
  ['auth/login/root/1', 0],
  ['auth/token/root/1', 0],
])('for %s, a backup gets %i bytes', (key, bytes) => {
  const items = [{ ...item(key), value: textKey('value') }];
  expect(new PageFitter(false, true).fit({ items, more: false }).items[0]!.value).toHaveLength(bytes);
  expect(new PageFitter(false).fit({ items, more: false }).items[0]!.value).toHaveLength(0);
});

it('secrets cannot be written', () => {
  const put = (key: string) =>
    create(MetaOperationSchema, { operation: { case: 'put', value: { key: textKey(key), value: textKey('x') } } });
  expect(fromMetaOperation(put('file/x'))).toMatchObject({ kind: 'put' });
  expect(() => fromMetaOperation(put('auth/key'))).toThrow(expect.objectContaining({ code: 'permission_denied' }));
});

it('secrets cannot be probed with compares', () => {
  const compare = (key: string) =>
    create(MetaCompareSchema, {
      key: textKey(key),
      is: MetaComparison.LESS,
      target: { case: 'value', value: textKey('x') },
    });
  expect(fromMetaCompare(compare('file/x'))).toMatchObject({ target: 'value' });
  expect(() => fromMetaCompare(compare('auth/key'))).toThrow(expect.objectContaining({ code: 'permission_denied' }));
});
