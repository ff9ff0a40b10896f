// Keeps the history of releases in the changelog. Code and pages describe the present.

import { files, matchesIn, type Rules, readProjectFile } from './rules.js';

const [, ...earlier] = readProjectFile('CHANGELOG.md').match(/(?<=^## )\d+\.\d+/gm)!;
const minor = `(${earlier.join('|').replaceAll('.', '\\.')})`;
// Without its last number, a release differs from a figure only by the word before it.
const release = new RegExp(
  `(?<![\\d.])${minor}\\.0\\b(?!\\.\\d)|(Cairn|[Rr]elease|[Vv]ersion|[Ss]ince|clients of)\\s${minor}\\b`,
);

const pages = ['docs/operating/upgrade.md', 'docs/reference/formats.md'];

const gatesAndMigration = ['src/server/backend/release-gate.ts', 'src/names/cache-key/key-migration.ts'];

/** They read what an earlier release has stored, or tell an operator about it. */
const readers = [
  'proto/cairn/v1/retention_service.proto',
  'sdk/python/src/cairn/trees/omissions.py',
  'src/api/auth/authenticator.ts',
  'src/api/auth/principal.ts',
  'src/backup/saved-metadata.ts',
  'src/base/names/root-label.ts',
  'src/base/names/tree-omissions.ts',
  'src/cli/admin/gc.ts',
  'src/client/services/retention-client.ts',
  'src/client/services/tier-client.ts',
  'src/client/sync/import-base.ts',
  'src/client/sync/saved-omissions.ts',
  'src/meta/postgres/postgres-schema.ts',
  'src/meta/raft/group.ts',
  'src/meta/raft/members.ts',
  'src/names/cache-key/target.ts',
  'src/names/cache-key/unclassified-blobs.ts',
  'src/names/file/session/upload-index.ts',
  'src/names/file/session/upload-sweep.ts',
  'src/names/file/version-remover.ts',
  'src/names/pin/pin-rows.ts',
  'src/server/compose/retention.ts',
  'src/server/health/retention-checks.ts',
  'src/store/bucket/format/commit-log-rows.ts',
  'src/store/cas/rows/level-index.ts',
  'src/store/cas/store-file.ts',
  'src/store/replicated/placement/doubtful-replicas.ts',
  'src/store/trust/metadata-progress.ts',
  'src/web/text/chinese-operations.ts',
];

export const releaseRules: Rules = {
  'only the readers of stored formats, the gates, the migration and two pages name earlier releases': () => {
    const exempt = [...pages, ...gatesAndMigration, ...readers];
    const checked = files.filter((path) => /^(docs|proto|sdk|src)\/.*(?<!_test)\.(md|proto|tsx?|go|py)$/.test(path));
    const naming = (path: string) => matchesIn([path], release);
    return [
      ...checked.filter((path) => !exempt.includes(path) && !path.startsWith('src/gen/')).flatMap(naming),
      ...exempt.filter((path) => naming(path).length === 0).map((path) => `${path} needs no exemption`),
    ];
  },
};
