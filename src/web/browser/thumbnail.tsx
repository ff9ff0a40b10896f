// The thumbnail of an image, or the icon of any other entry. The browser downloads and scales an image when it scrolls
// into view, so the server needs no image decoder.

import { useEffect, useRef, useState } from 'preact/hooks';
import { Semaphore } from '../../base/async/semaphore.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import { type Content, readContent } from '../content/content.js';
import { imageTypeOf, kindOf } from '../content/content-kind.js';
import { EntryIcon } from './entry-icon.js';
import type { Entry, Folder } from './folder.js';

const imageBytesMax = 32 * 2 ** 20;
const sidePixels = 320;
const cachedCountMax = 2000;
/** Half of a browser's connections to one host. */
const downloads = new Semaphore(3);
/** Data URLs by the content's path, which names immutable bytes. */
const cache = boundedMap<string, string>(cachedCountMax);

export function Thumbnail({ folder, entry }: { readonly folder: Folder; readonly entry: Entry }) {
  const box = useRef<HTMLDivElement>(null);
  const [url, setUrl] = useState<string>();
  useEffect(() => {
    setUrl(undefined);
    if (entry.kind !== 'file' || kindOf(entry) !== 'image' || entry.size! > imageBytesMax) return;
    const controller = new AbortController();
    const { signal } = controller;
    const load = async () => {
      signal.throwIfAborted();
      const made = await thumbnailOf(await folder.open(entry), signal);
      if (!signal.aborted) setUrl(made);
    };
    const observer = new IntersectionObserver((changes) => {
      if (!changes.some(({ isIntersecting }) => isIntersecting)) return;
      observer.disconnect();
      // After a failure the icon stays. The file's own view reports the cause.
      downloads.run(load).catch(() => {});
    });
    observer.observe(box.current!);
    return () => {
      observer.disconnect();
      controller.abort();
    };
  }, [folder, entry.id, entry.version]);
  return (
    <div class="thumbnail" ref={box}>
      {url === undefined ? <EntryIcon entry={entry} /> : <img src={url} alt="" />}
    </div>
  );
}

async function thumbnailOf(content: Content, signal: AbortSignal): Promise<string> {
  const cached = cache.get(content.path);
  if (cached !== undefined) return cached;
  const bytes = await readContent(content, { start: 0, length: content.size, signal });
  const image = new Image();
  image.src = URL.createObjectURL(new Blob([bytes], { type: imageTypeOf(content) }));
  await image.decode().finally(() => URL.revokeObjectURL(image.src));
  const scale = Math.min(1, sidePixels / Math.max(image.width, image.height));
  const canvas = document.createElement('canvas');
  canvas.width = Math.ceil(image.width * scale);
  canvas.height = Math.ceil(image.height * scale);
  const context = canvas.getContext('2d')!;
  context.imageSmoothingQuality = 'high';
  context.drawImage(image, 0, 0, canvas.width, canvas.height);
  const url = canvas.toDataURL('image/webp');
  cache.set(content.path, url);
  return url;
}
