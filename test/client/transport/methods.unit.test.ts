import { expect, it } from 'vitest';
import { isServerStreaming } from '../../../src/client/transport/methods.js';
import { services } from '../../fuzz/services.js';

// A stream that counts as unary fails only when the call is slow enough to send a progress message.
it("knows which of Cairn's methods respond with a stream", () => {
  const misjudged = services
    .filter(({ typeName }) => /^(cairn|hugo|zako\.v1\.transport)\./.test(typeName))
    .flatMap(({ methods }) => methods)
    .filter(({ parent, name, methodKind }) => {
      const isStream = methodKind === 'server_streaming' || methodKind === 'bidi_streaming';
      return isServerStreaming(`/${parent.typeName}/${name}`) !== isStream;
    });
  expect(misjudged.map(({ name }) => name)).toEqual([]);
});
