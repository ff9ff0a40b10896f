// The Go and Python clients are written by hand. A new field of these messages fails here until each uses it, or omits it on purpose.

import { expect, it } from 'vitest';
import {
  EditNamedTreeRequestSchema,
  NamedTreeSchema,
  TreeOmissionsSchema,
} from '../../src/gen/cairn/v1/tree_service_pb.js';
import { readProjectFile } from '../support/runner/source-tree.js';

const fields = [NamedTreeSchema, TreeOmissionsSchema, EditNamedTreeRequestSchema].flatMap((message) =>
  message.fields.map(({ name }) => `${message.name}.${name}`),
);

const omittedByBoth = ['NamedTree.host', 'NamedTree.writer', 'NamedTree.last_edit', 'TreeOmissions.changed_paths'];

/** Go and Python spell the constant of a field with the same letters. */
const lettersOf = (name: string) => name.replace(/[._]/g, '').toLowerCase();

it.each(['sdk/go/internal/pb/pb.go', 'sdk/python/src/cairn/formats/pb.py'])(
  '%s has every field of a version that its client does not omit',
  (path) => {
    const used = readProjectFile(path)
      .match(/\w+(?= = )/g)!
      .map(lettersOf);
    const unused = fields.filter((field) => !used.includes(lettersOf(field)));
    expect(unused.sort()).toEqual(omittedByBoth.toSorted());
  },
);
