// A call that reads a whole file, or searches all references, sends nothing meanwhile. The manual's nginx must wait for it.

import { once } from 'node:events';
import { connect } from 'node:http2';
import { expect, it, onTestFinished } from 'vitest';
import { createProtocolListener } from '../../src/api/listener/protocol-listener.js';
import { installed } from '../clients/toolchains.js';
import { useAuthority } from '../support/network/certificates.js';
import { documentedProxies } from '../support/network/documented-proxies.js';
import { describeWith } from '../support/runner/shared.js';
import { listenerDeps } from '../support/servers/stream-memory.js';

const statuses = {
  '/cairn.v1.BlobService/UploadPart': 504,
  '/cairn.v1.FileService/UploadFilePart': 504,
  '/cairn.v1.BlobService/Delete': 200,
  '/cairn.v1.FileService/GetFile': 200,
  '/cairn.v1.FileService/CopyFile': 200,
  '/cairn.v1.FileService/CompleteFileUpload': 200,
  '/api/v1/folders/snapshot': 200,
  '/streams/log': 200,
};

describeWith("the manual's nginx", 'nginx', installed('nginx'), () => {
  const authority = useAuthority();

  it('waits for long calls, but gives up on a part after a minute', async () => {
    const listener = createProtocolListener({
      ...listenerDeps(),
      handler: (_request, response) => void setTimeout(() => response.end(), 70_000),
    });
    onTestFinished(listener.drain);
    const { port } = await listener.listen({ host: '127.0.0.1', port: 0 });
    const proxy = await documentedProxies.nginx(`http://127.0.0.1:${port}`, authority.server);
    onTestFinished(() => proxy.stop());
    const session = connect(proxy.url, { ca: authority.trusted });
    onTestFinished(() => session.destroy());
    const call = async (path: string) => {
      const [headers] = await once(session.request({ ':method': 'POST', ':path': path }).end(), 'response');
      return [path, headers[':status']];
    };
    expect(Object.fromEntries(await Promise.all(Object.keys(statuses).map(call)))).toEqual(statuses);
  });
});
