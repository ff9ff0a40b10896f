// The album's backend. It decides what each visitor may do, and signs links and tokens for that. No photo passes through it.

import { createHash, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { connect } from 'cairn';
import { build } from 'vite';

// Links begin with this address, so it must be one that browsers reach.
const { CAIRN_SERVER = 'http://127.0.0.1:9000', CAIRN_TOKEN, PORT = 5173 } = process.env;
const cairn = connect(CAIRN_SERVER, { token: CAIRN_TOKEN });
const [access, accounts, files] = await Promise.all([cairn.access(), cairn.accounts(), cairn.files()]);

const photoBytesMax = 50 * 2 ** 20;
const day = 24 * 3600;

const api = {
  /** Stable links are the same all day, so the browser finds the photos in its cache. */
  async 'GET /photos'(folder) {
    const describe = async ({ file_id: file, file_name: path, content_type: type }) => {
      const name = path.split('/').at(-1);
      const view = await access.createLink({ file, inline: true, stableSeconds: day });
      const download = await access.createLink({ file, downloadAs: name, stableSeconds: day });
      return { file, name, type, view: view.url, download: download.url };
    };
    const photos = [];
    for await (const page of files.listPages({ prefix: `${folder}/`, pageSize: 50 })) {
      photos.push(...(await Promise.all(page.map(describe))));
    }
    return photos;
  },

  /** The link stores one new file of this type, and nothing else. */
  'POST /upload-link'(folder, query) {
    const [name, contentType] = [query.get('name') ?? '', query.get('type') ?? ''];
    if (!/^[^./\\\p{Cc}][^/\\\p{Cc}]{0,199}$/u.test(name)) throw new RangeError('this name is not allowed');
    if (!/^(image\/[\w.+-]+|application\/pdf)$/.test(contentType)) throw new RangeError('choose an image or a PDF');
    return access.createLink({ uploadFile: `${folder}/${name}`, bytesMax: photoBytesMax, contentType });
  },

  /** The token cannot write, or the page could bypass the rules above. */
  'POST /token'(folder) {
    return accounts.createToken({ grants: [{ namespace: folder, operations: ['read', 'delete'] }], seconds: 900 });
  },
};

/** A secret cookie stands in for your application's login. */
function folderOf(request, response) {
  const secret = /\bvisitor=([\w-]{36})/.exec(request.headers.cookie ?? '')?.[1] ?? randomUUID();
  response.setHeader('set-cookie', `visitor=${secret}; HttpOnly; SameSite=Lax; Path=/; Max-Age=${365 * day}`);
  return `users/${createHash('sha256').update(secret).digest('hex').slice(0, 32)}`;
}

const { output } = await build({
  logLevel: 'error',
  define: { 'process.env.CAIRN_SERVER': JSON.stringify(CAIRN_SERVER) },
  build: {
    write: false,
    rolldownOptions: { input: `${import.meta.dirname}/page.js`, output: { codeSplitting: false } },
  },
});
const assets = {
  'GET /': ['text/html', readFileSync(`${import.meta.dirname}/index.html`)],
  'GET /page.js': ['text/javascript', output[0].code],
};

createServer(async (request, response) => {
  const send = (status, type, body) =>
    response.writeHead(status, { 'content-type': type, 'cache-control': 'no-store' }).end(body);
  try {
    const { pathname, searchParams } = new URL(request.url, 'http://localhost');
    const route = `${request.method} ${pathname}`;
    const folder = folderOf(request, response);
    if (route in assets) send(200, ...assets[route]);
    else if (route in api) send(200, 'application/json', JSON.stringify(await api[route](folder, searchParams)));
    else send(404, 'text/plain', 'not found');
  } catch (error) {
    send(error instanceof RangeError ? 400 : 500, 'text/plain', error.message);
  }
}).listen(PORT, '127.0.0.1', () => console.log(`http://localhost:${PORT}`));
