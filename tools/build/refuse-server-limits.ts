// A bundler cannot drop the unused members of a group of limits, so code for browsers may import only its own groups.

import type { Plugin } from 'rolldown';

export const refuseServerLimits: Plugin = {
  name: 'refuse-server-limits',
  moduleParsed({ id, importedIds }) {
    const group = importedIds.find((path) => /\/base\/limits\/(?!client\.|protocol\.)/.test(path));
    if (group !== undefined) this.error(`${id} runs in browsers, and must not import ${group}`);
  },
};
