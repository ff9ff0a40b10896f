// Runs in a browser, cross-origin to Cairn. Exercises the installed library and reports the results to the page's
// server. Plain JavaScript, so that the project needs no DOM types.

import { connect, FileClient, formatHash } from 'cairn';

async function text(pieces) {
  const decoder = new TextDecoder();
  let all = '';
  for await (const piece of pieces) all += decoder.decode(piece, { stream: true });
  return all;
}

async function work() {
  const { url, corruptingUrl, ...account } = await (await fetch('/task')).json();
  const cairn = connect(url, account);
  const files = new FileClient({ addresses: [url], ...account });
  const big = new File([new Uint8Array(3_000_000).fill(7)], 'sevens', { type: 'image/x-test' });
  const done = {};

  const { digest } = await cairn.put(new TextEncoder().encode('hello'));
  done.digest = formatHash(digest.hash);
  done.part = await text(cairn.get(digest, { start: 1, length: 3 }));
  const stored = await cairn.put(big);
  done.isMissing = (await cairn.missing([digest, stored.digest])).length;
  done.again = (await cairn.put(big)).existed;
  done.bytes = (await text(cairn.get(stored.digest))).length;

  const part = { start: 10, length: 2_000_000 };
  done.proven = (await text(cairn.get(stored.digest, { ...part, verify: true }))).length;
  const corrupting = connect(corruptingUrl, account);
  done.believed = (await text(corrupting.get(stored.digest, part))).length;
  done.refuted = await text(corrupting.get(stored.digest, { ...part, verify: true })).catch(({ code }) => code);

  const tree = await cairn.tree('docs');
  done.paths = [];
  for await (const { path } of tree.items()) done.paths.push(path);
  done.read = await text(tree.read('a/b.txt'));

  const uploaded = await files.upload('a "quoted" 文件', big);
  done.names = (await files.list()).files.map(({ file_name }) => file_name);
  done.type = (await files.info(uploaded.file_id)).content_type;
  done.downloaded = (await files.download(uploaded.file_id)).length;
  done.end = [...(await files.download(uploaded.file_id, { start: 2_999_998 }))];
  done.refused = await files.info('f_0').catch(({ code }) => code);
  done.unknown = await cairn.tree('nothing').catch(({ code }) => code);
  return done;
}

const report = await work().catch((error) => ({ error: `${error}\n${error.stack}` }));
await fetch('/report', { method: 'POST', body: JSON.stringify(report) });
