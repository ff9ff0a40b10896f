// Rolldown plugins that shorten the start of every command: it loads fewer files, and fewer of Node's own modules.

import { join } from 'node:path';
import type { Plugin, PluginContext } from 'rolldown';
import { compiled } from '../project.js';

/**
 * An `import` of these modules evaluates their lazy exports: all of `fetch` for `node:http`, worker threads for
 * `node:util`, and the standard streams for `node:process`, which would make a shared pipe non-blocking. A `require` does not.
 */
const lazyExports: Plugin = {
  name: 'lazy-exports',
  resolveId: { filter: { id: /^(node:)?(http|process|util)$/ }, handler: (id) => `\0${id.replace('node:', '')}.cjs` },
  load: {
    filter: { id: /^.(http|process|util)\.cjs$/ },
    handler: (id) => `module.exports = process.getBuiltinModule('node:${id.slice(1, -'.cjs'.length)}');`,
  },
};

/** Commander needs `node:child_process` only for subcommands that are separate programs, and Cairn has none. */
const noChildProcess: Plugin = {
  name: 'no-child-process',
  transform: {
    filter: { id: /commander\/lib\/command\.js$/ },
    handler: (code) => code.replace("import childProcess from 'node:child_process'", 'let childProcess'),
  },
};

/**
 * Each chunk gets the modules that every command loads, that its roots import, and that no earlier chunk has. For the client,
 * dynamic imports count too: if it reached the last chunk, an application's bundler would follow that to the whole server.
 */
const firstChunks = {
  base: ['client/sync/sync-worker.js', 'client/checkout/entry-worker.js', 'cli/files/hash-worker.js'],
  'blob-client': ['client/connect.js', 'client/client.js'],
  program: ['cli/program.js'],
};

/**
 * By default, Rolldown makes a chunk for each set of commands that share code, and every command would load sixty of
 * them. With three, the library still loads nothing of the command, and a hashing thread nothing of the client.
 */
function fewChunks(): Plugin {
  const chunks = new Map<string, string>();
  return {
    name: 'few-chunks',
    buildEnd() {
      chunks.clear();
      const always = importedBy(this, firstChunks.program);
      for (const [name, roots] of Object.entries(firstChunks)) {
        const imported = importedBy(this, roots, name === 'blob-client');
        for (const id of imported) if (always.has(id) && !chunks.has(id)) chunks.set(id, name);
      }
    },
    outputOptions(options) {
      const groups = Object.keys(firstChunks).map((name) => ({ name, test: (id: string) => chunks.get(id) === name }));
      return { ...options, codeSplitting: { groups } };
    },
  };
}

/** The roots, and all that they import. */
function importedBy(context: PluginContext, roots: readonly string[], followsDynamic = false): Set<string> {
  const ids = new Set(roots.map((root) => join(compiled, root)));
  for (const id of ids) {
    const { importedIds = [], dynamicallyImportedIds = [] } = context.getModuleInfo(id) ?? {};
    for (const imported of [...importedIds, ...(followsDynamic ? dynamicallyImportedIds : [])]) ids.add(imported);
  }
  return ids;
}

export function quickStart(): Plugin[] {
  return [lazyExports, noChildProcess, fewChunks()];
}
