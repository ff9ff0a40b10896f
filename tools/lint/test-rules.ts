// Where test files are, and what they are called. Vitest would never run a file without a tier in its name.

import { exists, type Rules } from './rules.js';
import { typeScript } from './source-files.js';

const tieredName = /^test\/((?!\.nightly\.).)*\.(unit|integration|(nightly\.)?(system|multi-server))\.test\.ts$/;
/** Folders of test/ whose tests follow a theme instead of one source file. */
const themedTestFolders = [
  'bench',
  'ci',
  'clients',
  'conformance',
  'e2e',
  'fault',
  'fuzz',
  'operator',
  'server',
  'sim',
  'support',
];
/** Tests of a whole module, or of several implementations against the same vectors. */
const moduleWideTests = [
  'test/api/rpc/buf-curl.system.test.ts',
  'test/api/rpc/grpc-web.integration.test.ts',
  'test/base/limits.unit.test.ts',
  'test/lib/blake3/vectors.system.test.ts',
  'test/lib/blake3/vectors.unit.test.ts',
  'test/lib/raft/traps.unit.test.ts',
];

export const testRules: Rules = {
  'every test mirrors a source file or is in a themed folder': () =>
    typeScript
      .map((file) => file.path)
      .filter((path) => /^test\/.*\.test\.ts$/.test(path) && !moduleWideTests.includes(path))
      .filter((path) => !themedTestFolders.includes(path.split('/')[1]!))
      .filter((path) => !exists(mirrored(path))),

  'a test is named x.TIER.test.ts, with unit, integration, [nightly.]system or [nightly.]multi-server': () => {
    const tests = typeScript.filter(
      ({ path, text }) =>
        /\.(test|spec)\.tsx?$/.test(path) || /^(describe|describeWith|it|itRandom|test)[.(]/m.test(text),
    );
    return tests.map(({ path }) => path).filter((path) => !tieredName.test(path) && !path.startsWith('examples/'));
  },
};

/** `test/meta/x.unit.test.ts` and `test/meta/x.aspect.unit.test.ts` belong to `src/meta/x.ts`. `test/tools/` mirrors `tools/`. */
function mirrored(testPath: string): string {
  return testPath
    .replace(/^test\//, testPath.startsWith('test/tools/') ? '' : 'src/')
    .replace(/(\.(?!nightly)[\w-]+)?(\.nightly)?\.[\w-]+\.test\.ts$/, '.ts');
}
