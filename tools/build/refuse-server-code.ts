// Fails the build of code for browsers that has what only Node may use.

import type { Plugin } from 'rolldown';

export const refuseServerCode: Plugin = {
  name: 'refuse-server-code',
  moduleParsed({ id, importedIds, code }) {
    // A bundler cannot drop the unused members of a group of limits.
    const group = importedIds.find((path) => /\/base\/limits\/(?!client\.|protocol\.)/.test(path));
    if (group !== undefined) this.error(`${id} runs in browsers, and must not import ${group}`);
    const [recent] = /\busing (?=\w+ =)|\bgetOrInsert/.exec(id.includes('/node_modules/') ? '' : (code ?? '')) ?? [];
    if (recent !== undefined) this.error(`${id} runs in browsers, and many of those lack ${recent}`);
  },
};
