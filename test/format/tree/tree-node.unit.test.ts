import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { concatBytes } from '../../../src/base/bytes.js';
import { errorCode } from '../../../src/base/errors.js';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import type { TreeItem } from '../../../src/format/tree/tree-item.js';
import { decodeNode, encodeNode, type TreeNode } from '../../../src/format/tree/tree-node.js';
import { TreeSchema } from '../../../src/gen/cairn/v1/tree_pb.js';
import type { VirtualFsItem } from '../../../src/gen/zako/v1/fs/fs_pb.js';
import { branch, emptyDirectory, file, leaf, link, NodeShelf, randomItems } from '../../support/content/trees.js';
import { itRandom } from '../../support/simulation/it-random.js';

const shelf = new NodeShelf();
/** Bytes that are likely to be significant: tags, short lengths, letters, boundary values. */
const significantBytes = [
  0x0a, 0x12, 0x1a, 0x20, 0x28, 0x30, 0xa0, 0x06, 0x08, 0x10, 0x18, 0, 1, 2, 3, 4, 5, 0x7f, 0x80, 0xff, 0x61, 0x2f,
];
const smallLeaf = leaf(
  { ...file('a'), executable: true, modifiedAt: -1 },
  emptyDirectory('b'),
  { ...file('c', ''), readonly: true, modifiedAt: 1_577_934_245_678 },
  link('d', 'a'),
  file(`e${'é'.repeat(100)}`, 'x'.repeat(300)),
);
const smallBranch = branch(
  shelf.keepPart(leaf(file('a'), file('b'))),
  shelf.keepPart(leaf(emptyDirectory('c'))),
  shelf.keepPart(branch(shelf.keepPart(leaf(file('d', 'x'.repeat(1000)))))),
);

/** Returns undefined if the bytes are rejected with the expected code. */
function decoded(bytes: Uint8Array): TreeNode | undefined {
  try {
    return decodeNode(bytes);
  } catch (error) {
    if (errorCode(error) === 'invalid_argument') return undefined;
    throw error;
  }
}

/** Whatever is decoded encodes to the same bytes: there is no second encoding. */
function expectCanonical(bytes: Uint8Array): boolean {
  const node = decoded(bytes.slice());
  if (node !== undefined && Buffer.compare(encodeNode(node), bytes) !== 0) expect(encodeNode(node)).toEqual(bytes);
  return node !== undefined;
}

function itemOf(message: VirtualFsItem): TreeItem | undefined {
  const path = message.relativePath;
  const { case: kind, value } = message.item;
  if (kind === 'symlinkTarget') return { kind: 'symlink', path, target: value };
  if (kind === 'emptyDirectory') return { kind: 'directory', path };
  if (kind === undefined) return undefined;
  const digest = { size: Number(value.sizeBytes), hash: value.blake3 } as never;
  const { isExecutable: executable, isReadonly: readonly, modifiedAtMs } = message;
  const modifiedAt = modifiedAtMs === undefined ? undefined : Number(modifiedAtMs);
  return { kind: 'file', path, digest, executable, readonly, modifiedAt };
}

/** Decodes the node with the generated decoder. */
function readBySchema(bytes: Uint8Array): TreeNode {
  const tree = fromBinary(TreeSchema, bytes);
  if (tree.parts.length === 0) return { kind: 'leaf', items: tree.items.map((item) => itemOf(item)!) };
  const parts = tree.parts.map(({ node, firstPath, itemCount, fileBytes }) => ({
    node: { size: Number(node!.sizeBytes), hash: node!.blake3 } as never,
    firstPath,
    itemCount: Number(itemCount),
    fileBytes: Number(fileBytes),
  }));
  return { kind: 'branch', parts };
}

describe('a node', () => {
  it.each([
    { what: 'no entries', node: leaf() },
    { what: 'entries', node: smallLeaf },
    { what: 'parts', node: smallBranch },
  ])('with $what round-trips, also through the generated decoder', ({ node }) => {
    const bytes = encodeNode(node);
    expect(decodeNode(bytes)).toEqual(node);
    expect(readBySchema(bytes)).toEqual(node);
    // The library's encoder happens to agree with ours.
    expect(toBinary(TreeSchema, fromBinary(TreeSchema, bytes))).toEqual(bytes);
  });

  it('without entries is the empty blob', () => {
    expect(encodeNode(leaf())).toEqual(new Uint8Array(0));
  });

  it('has the documented encoding', () => {
    const node = leaf({ ...file('bin/run', 'hello'), executable: true }, link('run', 'bin/run'), emptyDirectory('tmp'));
    expect(Buffer.from(encodeNode(node)).toString('hex')).toBe(
      '0a31' +
        '0a07' +
        '62696e2f72756e' +
        '1224' +
        '0805' +
        '1220' +
        'ea8f163db38682925e4491c5e58d4bb3506ef8c14eb78a86e908c5624a67200f' +
        '2801' +
        '0a0e' +
        '0a03' +
        '72756e' +
        '1a07' +
        '62696e2f72756e' +
        '0a07' +
        '0a03' +
        '746d70' +
        '2001',
    );
  });

  itRandom('with random entries round-trips, also through the generated decoder', 30, (random) => {
    const items = randomItems(random, random.below(60));
    const bytes = encodeNode(leaf(...items));
    expect(decodeNode(bytes)).toEqual(leaf(...items));
    expect(readBySchema(bytes)).toEqual(leaf(...items));
    const parts = randomItems(random, 30).map(({ path }) =>
      shelf.keepPart(leaf(file(path)), {
        itemCount: 1 + random.below(2 ** 32) * random.below(2 ** 21),
        fileBytes: random.below(2 ** 32) * random.below(2 ** 21),
      }),
    );
    expect(decodeNode(encodeNode(branch(...parts)))).toEqual(branch(...parts));
    expect(readBySchema(encodeNode(branch(...parts)))).toEqual(branch(...parts));
  });
});

describe('decodeNode', () => {
  it.each([
    { what: 'a leaf', node: smallLeaf },
    { what: 'a branch', node: smallBranch },
  ])('accepts a one-byte change to $what only if the result is canonical', ({ node }) => {
    const bytes = encodeNode(node);
    let accepted = 0;
    for (let at = 0; at < bytes.length; at++) {
      for (const byte of significantBytes) {
        if (byte === bytes[at]) continue;
        const changed = bytes.slice();
        changed[at] = byte;
        accepted += Number(expectCanonical(changed));
      }
    }
    // Any byte of a hash, name or number may change.
    expect(accepted).toBeGreaterThan(significantBytes.length);
  });

  it.each([
    { what: 'a leaf', node: smallLeaf },
    { what: 'a branch', node: smallBranch },
  ])('refuses truncated, inserted, removed or duplicated bytes in $what', ({ node }) => {
    const bytes = encodeNode(node);
    for (let at = 0; at <= bytes.length; at++) {
      const [head, tail] = [bytes.subarray(0, at), bytes.subarray(at)];
      expectCanonical(head);
      expectCanonical(tail);
      expectCanonical(concatBytes([head, tail.subarray(1)]));
      for (const byte of significantBytes) expectCanonical(concatBytes([head, Uint8Array.of(byte), tail]));
      for (let length = 1; length < 8; length++) expectCanonical(concatBytes([head, tail.subarray(0, length), tail]));
    }
  });

  itRandom('handles random bytes and messages safely', 1000, (random) => {
    expectCanonical(random.bytes(random.below(60)));
    expectCanonical(Uint8Array.from({ length: random.below(16) }, () => random.pick(significantBytes)));
  });

  const hash = `1220${'ab'.repeat(32)}`;
  const part = `1222${hash}`;
  it.each([
    { what: 'an entry of no kind', hex: '0a03' + '0a0161' },
    { what: 'an entry without a path', hex: '0a02' + '2001' },
    { what: 'an entry with an empty path', hex: '0a04' + '0a00' + '2001' },
    { what: 'an entry with a path that is absolute', hex: '0a06' + '0a022f61' + '2001' },
    { what: 'an entry with a path of ..', hex: '0a06' + '0a022e2e' + '2001' },
    { what: 'a directory that is false', hex: '0a05' + '0a0161' + '2000' },
    { what: 'a directory that is two', hex: '0a05' + '0a0161' + '2002' },
    { what: 'a directory that is true in two bytes', hex: '0a06' + '0a0161' + '208100' },
    { what: 'an executable directory', hex: '0a07' + '0a0161' + '2001' + '2801' },
    { what: 'a link to nothing', hex: '0a05' + '0a0161' + '1a00' },
    { what: 'a link that leads out', hex: '0a07' + '0a0161' + '1a022e2e' },
    { what: 'an executable link', hex: '0a08' + '0a0161' + '1a0162' + '2801' },
    { what: 'a link that is also a directory', hex: '0a08' + '0a0161' + '1a0162' + '2001' },
    { what: 'a file with a flag that is false', hex: `0a29${'0a0161'}1222${hash}2800` },
    { what: 'a file with its flags in the wrong order', hex: `0a2b${'0a0161'}1222${hash}30012801` },
    { what: 'a file with a size of zero spelled out', hex: `0a29${'0a0161'}12240800${hash}` },
    { what: 'a file with a size of 2⁵³', hex: `0a30${'0a0161'}122b0880808080808080${'10'}${hash}` },
    { what: 'a file with a size of ten bytes', hex: `0a32${'0a0161'}122d08ffffffffffffffffff01${hash}` },
    { what: 'a file with a time before the flags', hex: `0a2c${'0a0161'}1222${hash}a00602${'2801'}` },
    { what: 'a file with two times', hex: `0a2d${'0a0161'}1222${hash}a00602a00602` },
    { what: 'a file with a time after 2446', hex: `0a30${'0a0161'}1222${hash}a006${'ffffffffff7f'}` },
    { what: 'a file with a time of 2⁶³', hex: `0a34${'0a0161'}1222${hash}a006${'feffffffffffffffff01'}` },
    { what: 'a directory with a time', hex: '0a08' + '0a0161' + '2001' + 'a00602' },
    { what: 'a file without a hash', hex: `0a07${'0a0161'}12020805` },
    { what: 'a file with a hash of 31 bytes', hex: `0a26${'0a0161'}1221121f${'ab'.repeat(31)}` },
    { what: 'a file with two digests', hex: `0a4b${'0a0161'}1222${hash}1222${hash}` },
    { what: 'a name that is not UTF-8', hex: '0a05' + '0a01ff' + '2001' },
    { what: 'a name with half a character', hex: '0a07' + '0a03eda080' + '2001' },
    { what: 'a name in an overlong form', hex: '0a06' + '0a02c0af' + '2001' },
    { what: 'a length that is not minimal', hex: '0a8500' + '0a0161' + '2001' },
    { what: 'a group', hex: '0b0c' },
    { what: 'an unknown field', hex: '1801' },
    { what: 'a path twice', hex: '0a05' + '0a0161' + '2001' + '0a05' + '0a0161' + '2001' },
    { what: 'paths out of order', hex: '0a05' + '0a0162' + '2001' + '0a05' + '0a0161' + '2001' },
    { what: 'a path below another', hex: '0a05' + '0a0161' + '2001' + '0a07' + '0a03612f62' + '2001' },
    { what: 'a part of nothing', hex: `1227${part.replace('12', '0a')}120161` },
    { what: 'a part without a node', hex: '1205' + '120161' + '1801' },
    { what: 'a part without a first path', hex: `1226${part.replace('12', '0a')}1801` },
    { what: 'a part with a bad first path', hex: `122a${part.replace('12', '0a')}12022e2e1801` },
    { what: 'entries and parts', hex: `0a050a01612001${'1229'}${part.replace('12', '0a')}1201621801` },
    {
      what: 'parts out of order',
      hex: `1229${part.replace('12', '0a')}12016218011229${part.replace('12', '0a')}1201611801`,
    },
    {
      what: 'parts with the same first path',
      hex: `1229${part.replace('12', '0a')}12016118011229${part.replace('12', '0a')}1201611801`,
    },
  ])('refuses $what', ({ hex }) => {
    expect(() => decodeNode(Buffer.from(hex, 'hex'))).toThrow(expect.objectContaining({ code: 'invalid_argument' }));
  });

  it('accepts the valid originals of those cases', () => {
    expect(decodeNode(Buffer.from(`0a270a01611222${hash}`, 'hex')).kind).toBe('leaf');
    expect(decodeNode(Buffer.from(`0a300a0161122b08ffffffffffffff0f${hash}`, 'hex')).kind).toBe('leaf');
    expect(decodeNode(Buffer.from(`1229${part.replace('12', '0a')}1201611801`, 'hex')).kind).toBe('branch');
    expect(decodeNode(Buffer.from('0a050a01612001', 'hex'))).toEqual(leaf(emptyDirectory('a')));
  });

  it('refuses entries and parts together, whichever comes first', () => {
    const items = encodeNode(leaf(file('z')));
    const deps = encodeNode(smallBranch);
    expect(decoded(concatBytes([items, deps]))).toBeUndefined();
    expect(decoded(concatBytes([deps, items]))).toBeUndefined();
  });

  it('refuses oversized input without parsing it', () => {
    const items = Array.from({ length: 600 }, (_, i) =>
      emptyDirectory(`${String(i).padStart(4, '0')}${'x'.repeat(120)}`),
    );
    const bytes = encodeNode(leaf(...items));
    expect(bytes.length).toBeGreaterThan(protocolLimits.treeNodeBytesMax);
    expect(() => decodeNode(bytes)).toThrow(/too large for a tree node/);
    expect(() => decodeNode(new Uint8Array(2 ** 24))).toThrow(/too large for a tree node/);
  });

  it('accepts a canonical message from another encoder', () => {
    const message = create(TreeSchema, {
      items: [{ relativePath: 'a', item: { case: 'symlinkTarget', value: 'b' } }],
    });
    expect(decodeNode(toBinary(TreeSchema, message))).toEqual(leaf(link('a', 'b')));
  });
});
