import { randomInt } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { cheapPasswords } from './test/support/cheap-passwords.js';
import { compiledSource } from './test/support/compiled-source.js';

// Where it is set, each start of Node reads all those certificates, and the tests start Node a thousand times. None of them
// speaks to anybody outside.
delete process.env.NODE_EXTRA_CA_CERTS;

// Random tests are the same in every run, unless CAIRN_SEED is set, or CAIRN_SECONDS asks for more of them. This file is read
// once for each project.
if (process.env.CAIRN_SEED === undefined) {
  process.env.CAIRN_SEED = String(process.env.CAIRN_SECONDS === undefined ? 1 : randomInt(2 ** 32));
  process.stderr.write(`Random tests begin with CAIRN_SEED=${process.env.CAIRN_SEED}\n`);
}
const secondsEach = Number(process.env.CAIRN_SECONDS ?? 0);

/**
 * What `npm test` leaves to `npm run test:all`, by which changes land: more of the same, at greater cost. In files of which most is
 * quick, single tests have the tag `long` instead.
 */
const long = [
  'api/rpc/{buf-curl,rpc-handler.ended-calls}',
  'bench/quick',
  'bucket/bucket-store.{simulated,simulated-holds}',
  'cli/{backup,move}',
  'cli/checkout/checkout.interrupt',
  'cli/cluster',
  'cli/demo',
  'client/remote-store',
  'conformance/engines',
  'conformance/kv-{etcd,raft,remote}',
  'conformance/stores.{bucket,composed,shared}',
  'conformance/wire.{every-face,workers,stock,node-http2}',
  'e2e/{backup-engines,cache}',
  'e2e/cluster-{chaos,gateways,upgrade}',
  'e2e/combinations',
  'e2e/{kill,raft-kill,tus-kill,metadata-kill}',
  'e2e/{hostile-files,lmof}',
  'e2e/newcomer',
  'e2e/node-modules',
  'e2e/{page,page-cluster}',
  'e2e/pages',
  'e2e/proxies',
  'e2e/replicas',
  'e2e/streams',
  'e2e/sync-restart',
  'e2e/tree-round-trip',
  'e2e/uppy',
  'fault/{every-byte,flipped-bytes}',
  'meta/etcd/etcd-kv',
  'replication/{sweeps,replicated-store}.simulated',
  'retain/retaining-store.simulated',
  'server/face-workers',
  'sim/planted-bugs',
].map((name) => `test/${name}.test.ts`);

/** Those that need SeaweedFS, which Debian does not have: CI runs them where it can be had. */
const withSeaweed = [
  'conformance/objects-s3',
  'e2e/{bucket-restore,engines-chaos,move}',
  'objects/s3/s3-object-store.faults',
].map((name) => `test/${name}.test.ts`);

/** In this order before all others of their project: what begins last should be short. */
const longest = [
  'bench/quick',
  'e2e/pages',
  'conformance/stores.composed',
  'e2e/cluster-chaos',
  'conformance/wire.every-face',
  'e2e/replicas',
  'cli/demo',
  'conformance/stores',
  'conformance/wire',
  'cli/user',
  'cli/checkout/checkout',
  'cli/sync/sync',
  'fault/store-crash',
  'fault/store-errors',
  'cli/checkout/checkout.hostile',
  'meta/raft/raft-kv',
  'file/file-service.model',
  'api/rpc/lane/lane.differential',
].map((name) => `test/${name}.test.ts`);

/** They look at the memory of their own process. */
const alone = ['api/http/serve-tree', 'blake3/hasher'].map((name) => `test/${name}.test.ts`);

/**
 * Those that share processes stand together: a process ends when the next file belongs to another project. Where time may run out,
 * short ones come first.
 */
const projects =
  process.env.CAIRN_UNTIL === undefined
    ? ['apart', 'long-seaweed', 'long', 'together']
    : ['apart', 'together', 'long-seaweed', 'long'];

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId, project }: TestSpecification) => {
      const at = longest.findIndex((path) => moduleId.endsWith(path));
      const projectRank = projects.indexOf(project.name);
      return 1000 * projectRank + (at >= 0 ? at : longest.length);
    };
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}

export default defineConfig({
  plugins: process.env.CAIRN_COMPILED === undefined ? [cheapPasswords] : [cheapPasswords, compiledSource],
  test: {
    // Tests wait for disks and for each other's processes, so that four more than there are processors keep them busy.
    maxWorkers: availableParallelism() + 4,
    setupFiles: ['test/support/equal-bytes.ts', 'test/support/time-limit.ts'],
    testTimeout: 300_000,
    hookTimeout: 300_000,
    // What is waited for comes at once on a quiet machine, and some seconds later on one that also does other things.
    expect: { poll: { timeout: 240_000 } },
    sequence: { sequencer: LongestFirst },
    tags: [{ name: 'random', timeout: 600_000 + 1000 * secondsEach }, { name: 'long' }],
    // Tests make much that is soon forgotten. With the usual 16 MiB for it, a tenth of their time goes into collecting it.
    execArgv: ['--max-semi-space-size=64'],
    globalSetup: ['test/support/bundle-command.ts'],
    // One process after another would load the same modules hundreds of times.
    isolate: false,
    projects: [
      { extends: true, test: { name: 'long', include: long } },
      { extends: true, test: { name: 'long-seaweed', include: withSeaweed } },
      { extends: true, test: { name: 'apart', include: alone, isolate: true } },
      {
        extends: true,
        test: { name: 'together', include: ['test/**/*.test.ts'], exclude: [...alone, ...long, ...withSeaweed] },
      },
    ],
  },
});
