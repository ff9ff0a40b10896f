// Previews text in any encoding, and renders Markdown. A long text is loaded in steps.

import { useMemo, useRef, useState } from 'preact/hooks';
import { Choice } from '../components/choice.js';
import { Failure } from '../components/failure.js';
import { Markdown, type MarkdownLinks } from '../components/markdown.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { useRemembered } from '../state/remembered.js';
import { useFormat } from '../state/use-format.js';
import { type Content, readPrefix } from './content.js';
import { decodeText, detectEncoding, encodings } from './decode-text.js';
import { RelatedPicture } from './media-viewer.js';

const firstBytes = 64 * 2 ** 10;
const markdownBytesMax = 256 * 2 ** 10;
const textBytesMax = 4 * 2 ** 20;

export function TextViewer({ content, isMarkdown }: { readonly content: Content; readonly isMarkdown: boolean }) {
  const texts = useTexts();
  const format = useFormat();
  const canRender = isMarkdown && content.size <= markdownBytesMax;
  const [length, setLength] = useState(canRender ? content.size : Math.min(content.size, firstBytes));
  const [chosen, setChosen] = useState<string>();
  const [isSource, setSource] = useState(!canRender);
  const [isWrapped, setWrapped] = useRemembered('wrap', true);
  const { value, error, reload } = useLoaded(
    async (signal) => {
      const bytes = await readPrefix(content, length, signal);
      return { bytes, detected: await detectEncoding(bytes, length < content.size) };
    },
    [content.path, length],
  );
  // Keep the previous text on screen while more is loading.
  const last = useRef(value);
  last.current = value ?? last.current;
  const { bytes, detected } = last.current ?? {};
  const encoding = chosen ?? detected ?? 'utf-8';
  const text = useMemo(() => bytes && decodeText(bytes, encoding, bytes.length < content.size), [bytes, encoding]);
  if (error) return <Failure error={error} onRetry={reload} />;
  if (text === undefined) return <p class="viewer quiet waiting">{texts.loading}</p>;
  return (
    <div class="viewer framed">
      <div class="bar">
        {canRender && (
          <div class="switch">
            <button type="button" aria-pressed={!isSource} onClick={() => setSource(false)}>
              {texts.viewer.rendered}
            </button>
            <button type="button" aria-pressed={isSource} onClick={() => setSource(true)}>
              {texts.viewer.source}
            </button>
          </div>
        )}
        {isSource && (
          <label class="check">
            <input type="checkbox" checked={isWrapped} onChange={() => setWrapped(!isWrapped)} />
            {texts.viewer.wrap}
          </label>
        )}
        <span class="quiet remark">
          {chosen === undefined &&
            (detected === undefined ? texts.viewer.binary : !detected.startsWith('utf') && texts.viewer.guessed)}
        </span>
        <Choice
          label={texts.viewer.encoding}
          value={encoding}
          options={encodings.map((name) => [name, name.toUpperCase()])}
          onChoose={setChosen}
        />
      </div>
      {isSource ? (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
        <pre class={isWrapped ? 'wrapped' : undefined} tabIndex={0}>
          {text}
        </pre>
      ) : (
        <Markdown text={text} path={content.name} links={linksOf(content)} headingOffset={1} />
      )}
      {length < content.size && (
        <p class="bar quiet">
          {texts.viewer.part(format.bytes(length), format.bytes(content.size))}
          {length < textBytesMax && (
            <button type="button" class="link" onClick={() => setLength(Math.min(content.size, 4 * length))}>
              {texts.viewer.showMore}
            </button>
          )}
        </p>
      )}
    </div>
  );
}

function linksOf({ related }: Content): MarkdownLinks | undefined {
  return related && { hrefOf: related.hrefOf, image: (name, alt) => <RelatedPicture {...{ related, name, alt }} /> };
}
