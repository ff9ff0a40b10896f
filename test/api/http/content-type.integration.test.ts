import { expect, it } from 'vitest';
import { formHeaders, formOf } from '../../support/protocols/multipart.js';
import { startTestServer } from '../../support/servers/tiers.js';

it('serves a file by name as an attachment with the type of its extension', async () => {
  const server = await startTestServer({});
  const types = {
    'a/b.PNG': 'image/png',
    'c.html': 'text/html; charset=utf-8',
    'text/html': 'application/octet-stream',
  };
  for (const [name, type] of Object.entries(types)) {
    const body = Buffer.from(formOf({ name, content: Buffer.from('x') }));
    await server.status('/api/v1/files', { method: 'POST', body, headers: formHeaders });
    const { headers } = await server.request(`/files/${name}`, { method: 'HEAD' });
    expect([headers.get('content-type'), headers.get('content-disposition')]).toEqual([type, 'attachment']);
  }
});
