// The album's page. It gets links and tokens from the backend, and exchanges the photos with Cairn directly.

import { connect, uploadToLink } from 'cairn';

const element = (selector) => document.querySelector(selector);
const report = (error) => element('#status').replaceChildren(error.message);

async function backend(method, path) {
  const response = await fetch(path, { method });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

// The client calls the function again when its token expires.
const cairn = connect(process.env.CAIRN_SERVER, { token: async () => (await backend('POST', 'token')).token });
const [access, files] = await Promise.all([cairn.access(), cairn.files()]);

function figureOf({ file, name, type, view, download }) {
  const figure = element('template').content.firstElementChild.cloneNode(true);
  const preview = document.createElement(type === 'application/pdf' ? 'iframe' : 'img');
  figure.prepend(Object.assign(preview, { src: view, alt: name, title: name }));
  Object.assign(figure.querySelector('.view'), { href: view, textContent: name });
  figure.querySelector('.download').href = download;
  figure.querySelector('button').onclick = () => files.delete(file).then(show).catch(report);
  return figure;
}

async function show() {
  element('main').replaceChildren(...(await backend('GET', 'photos')).map(figureOf));
  const own = (await access.namespaces()).find((each) => each.namedBytes !== undefined && !each.isPublic);
  const mib = (bytes) => (bytes / 2 ** 20).toFixed(1);
  element('#usage').textContent = own ? `${mib(own.namedBytes)} of ${mib(own.quotaBytes)} MiB` : '';
}

async function upload(file, signal) {
  const { url } = await backend('POST', `upload-link?${new URLSearchParams({ name: file.name, type: file.type })}`);
  const onProgress = (bytes) => Object.assign(element('progress'), { max: file.size, value: bytes });
  onProgress(0);
  await uploadToLink(url, file, { onProgress, signal });
}

element('input').onchange = async ({ target: input }) => {
  const controller = new AbortController();
  element('#upload button').onclick = () => controller.abort();
  element('#status').replaceChildren();
  element('#upload').hidden = false;
  input.disabled = true;
  for (const file of input.files) await upload(file, controller.signal).catch(report);
  await show().catch(report);
  element('#upload').hidden = true;
  Object.assign(input, { disabled: false, value: '' });
};

await show().catch(report);
