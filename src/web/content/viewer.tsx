// Previews content after reading and verifying it. Only large audio and video is streamed by the browser, unverified.

import { useEffect, useRef, useState } from 'preact/hooks';
import { Failure } from '../components/failure.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { useFormat } from '../state/use-format.js';
import { type Content, readContent } from './content.js';
import { imageTypeOf, kindOfName } from './content-kind.js';
import { useContentUrl } from './content-url.js';

const imageBytesMax = 64 * 2 ** 20;
/** Larger media would take too long to load in full before playback. */
const verifiedMediumBytesMax = 16 * 2 ** 20;
const textBytesStep = 64 * 2 ** 10;

export function Viewer({ content }: { readonly content: Content }) {
  const texts = useTexts();
  const [isText, setIsText] = useState(false);
  const kind = isText ? 'text' : kindOfName(content.name);
  useEffect(() => setIsText(false), [content.path]);
  if (content.size === 0) return <p class="viewer quiet">{texts.viewer.empty}</p>;
  if (kind === 'image') return <Picture content={content} />;
  if (kind === 'audio' || kind === 'video') return <Medium content={content} kind={kind} />;
  if (kind === 'text') return <Text key={content.path} content={content} />;
  return (
    <div class="viewer quiet">
      <p>{texts.viewer.none}</p>
      <button type="button" onClick={() => setIsText(true)}>
        {texts.viewer.showText}
      </button>
    </div>
  );
}

function Picture({ content }: { readonly content: Content }) {
  const texts = useTexts();
  const { name, size, path } = content;
  const isTooLarge = size > imageBytesMax;
  const { value, error, reload } = useLoaded(
    async (signal) => (isTooLarge ? undefined : readContent(content, { start: 0, length: size, signal })),
    [path],
  );
  const url = useBlobUrl(value, imageTypeOf(name));
  if (isTooLarge) return <p class="viewer quiet">{texts.viewer.tooLarge}</p>;
  if (error) return <Failure error={error} onRetry={reload} />;
  return <div class="viewer picture">{url === undefined ? texts.loading : <img src={url} alt={name} />}</div>;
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

interface MediumProps {
  readonly content: Content;
  readonly kind: 'audio' | 'video';
}

function Medium({ content, kind }: MediumProps) {
  const texts = useTexts();
  const url = useContentUrl(content);
  const Player = kind;
  if (url === undefined || content.size <= verifiedMediumBytesMax) return <WholeMedium content={content} kind={kind} />;
  return (
    <>
      <Player class="viewer" controls preload="metadata" src={url} title={content.name} />
      <p class="quiet">{texts.viewer.unverified}</p>
    </>
  );
}

/** Loads and verifies all of the content before playing it. */
function WholeMedium({ content, kind }: MediumProps) {
  const texts = useTexts();
  const { value, error, reload } = useLoaded(
    (signal) => readContent(content, { start: 0, length: content.size, signal }),
    [content.path],
  );
  const url = useBlobUrl(value);
  const Player = kind;
  if (error) return <Failure error={error} onRetry={reload} />;
  if (url === undefined) return <p class="viewer quiet">{texts.loading}</p>;
  return <Player class="viewer" controls src={url} title={content.name} />;
}

function Text({ content }: { readonly content: Content }) {
  const texts = useTexts();
  const format = useFormat();
  const [length, setLength] = useState(Math.min(content.size, textBytesStep));
  const { value, error, reload } = useLoaded(
    async (signal) => {
      const bytes = await (await readContent(content, { start: 0, length, signal })).arrayBuffer();
      // The range may end in the middle of a character.
      return new TextDecoder().decode(bytes, { stream: length < content.size });
    },
    [content.path, length],
  );
  // Keep the previous text on screen while more is loading.
  const shown = useRef<string>();
  shown.current = value ?? shown.current;
  if (error) return <Failure error={error} onRetry={reload} />;
  const isPart = length < content.size;
  return (
    <div class="viewer">
      <pre>{shown.current ?? texts.loading}</pre>
      {isPart && (
        <p class="quiet">
          {texts.viewer.part(format.bytes(length), format.bytes(content.size))}{' '}
          <button type="button" class="link" onClick={() => setLength(Math.min(content.size, 4 * length))}>
            {texts.viewer.showMore}
          </button>
        </p>
      )}
    </div>
  );
}
