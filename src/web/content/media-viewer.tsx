// Previews images, audio and video. Only large audio and video is streamed by the browser, unverified.

import { useEffect, useState } from 'preact/hooks';
import { Failure } from '../components/failure.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { type Content, previewBytesMax, type Related, readContent } from './content.js';
import { imageTypeOf } from './content-kind.js';
import { useContentUrl } from './content-url.js';

/** Larger media would take too long to load in full before playback. */
const verifiedMediumBytesMax = 16 * 2 ** 20;

export interface MediaViewerProps {
  readonly content: Content;
  readonly kind: 'image' | 'audio' | 'video';
}

export function MediaViewer({ content, kind }: MediaViewerProps) {
  const texts = useTexts();
  const { name, size, path } = content;
  const [isUnsupported, setUnsupported] = useState(false);
  const streamUrl = useContentUrl(content);
  const isStreamed = kind !== 'image' && streamUrl !== undefined && size > verifiedMediumBytesMax;
  const { value, error, reload } = useLoaded(
    async (signal) => (isStreamed ? undefined : readContent(content, { start: 0, length: size, signal })),
    [path, isStreamed],
  );
  // A player detects the format itself. Without a type, a tab of its own could take the content for HTML.
  const blobUrl = useBlobUrl(value, kind === 'image' ? imageTypeOf(content) : 'application/octet-stream');
  const url = isStreamed ? streamUrl : blobUrl;
  const onError = () => setUnsupported(true);
  if (error) return <Failure error={error} onRetry={reload} />;
  if (url === undefined) return <p class="viewer quiet waiting">{texts.loading}</p>;
  const Player = kind;
  return (
    <>
      {isUnsupported ? (
        <p class="viewer quiet">{texts.viewer.unsupported}</p>
      ) : Player === 'image' ? (
        <div class="viewer picture">
          <img src={url} alt={name} onError={onError} />
        </div>
      ) : (
        <Player class="viewer" controls preload="metadata" src={url} title={name} onError={onError} />
      )}
      {isStreamed && <p class="quiet">{texts.viewer.unverified}</p>}
    </>
  );
}

export interface RelatedPictureProps {
  readonly related: Related;
  readonly name: string;
  readonly alt: string;
}

/** An image in a Markdown document. Its description stands in for it if it cannot be loaded. */
export function RelatedPicture({ related, name, alt }: RelatedPictureProps) {
  const { value } = useLoaded(
    async (signal) => {
      const content = await related.open(name);
      if (content.size > previewBytesMax) return undefined;
      return {
        bytes: await readContent(content, { start: 0, length: content.size, signal }),
        type: imageTypeOf(content),
      };
    },
    [name],
  );
  const url = useBlobUrl(value?.bytes, value?.type);
  return url === undefined ? <span class="quiet">{alt || name}</span> : <img src={url} alt={alt} />;
}

/** Returns a URL for `bytes` that is valid while the component is mounted. */
function useBlobUrl(bytes: Blob | undefined, type = ''): string | undefined {
  const [url, setUrl] = useState<string>();
  useEffect(() => {
    if (bytes === undefined) return setUrl(undefined);
    const typed = new Blob([bytes], { type });
    if (type === 'image/svg+xml') {
      // An SVG opened in its own tab runs its scripts. A data URL gives them an opaque origin.
      const reader = new FileReader();
      reader.onload = () => setUrl(reader.result as string);
      reader.readAsDataURL(typed);
      return () => reader.abort();
    }
    const made = URL.createObjectURL(typed);
    setUrl(made);
    return () => URL.revokeObjectURL(made);
  }, [bytes, type]);
  return url;
}
