// Previews text in any encoding, and renders Markdown and tables. A long text is loaded in steps.

import { useMemo, useRef, useState } from 'preact/hooks';
import { Choice } from '../components/choice.js';
import { Failure } from '../components/failure.js';
import { Markdown, type MarkdownLinks } from '../components/markdown.js';
import { useLoaded } from '../state/loaded.js';
import { language, useTexts } from '../state/preferences.js';
import { useRemembered } from '../state/remembered.js';
import { useFormat } from '../state/use-format.js';
import { type Content, readPrefix } from './content.js';
import { declaredEncoding, decodeText, detectEncoding, encodings } from './decode-text.js';
import { RelatedPicture } from './media-viewer.js';
import { TextTable } from './text-table.js';

const firstBytes = 64 * 2 ** 10;
const markdownBytesMax = 256 * 2 ** 10;
const textBytesMax = 4 * 2 ** 20;
/** Each numbered line is an element. */
const numberedLinesCountMax = 20_000;

export function TextViewer({
  content,
  kind,
}: {
  readonly content: Content;
  readonly kind: 'text' | 'markdown' | 'table';
}) {
  const texts = useTexts();
  const format = useFormat();
  const isMarkdown = kind === 'markdown' && content.size <= markdownBytesMax;
  const [length, setLength] = useState(isMarkdown ? content.size : Math.min(content.size, firstBytes));
  const [chosen, setChosen] = useState<string>();
  const [wantsSource, setSource] = useState(false);
  const [isWrapped, setWrapped] = useRemembered('wrap', true);
  const { value, error, reload } = useLoaded(
    async (signal) => {
      const bytes = await readPrefix(content, length, signal);
      return {
        bytes,
        detected: declaredEncoding(content.type) ?? detectEncoding(bytes, language.value, length < content.size),
      };
    },
    [content.path, length],
  );
  // Keep the previous text on screen while more is loading.
  const last = useRef(value);
  last.current = value ?? last.current;
  const { bytes, detected } = last.current ?? {};
  const encoding = chosen ?? detected ?? 'utf-8';
  const canRender = (isMarkdown || kind === 'table') && (chosen ?? detected) !== undefined;
  const isSource = wantsSource || !canRender;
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
      {isSource && <NumberedLines text={text} isWrapped={isWrapped} />}
      {!isSource && isMarkdown && (
        <Markdown text={text} path={content.name} links={linksOf(content)} headingOffset={1} />
      )}
      {!isSource && !isMarkdown && <TextTable name={content.name} text={text} isCut={bytes!.length < content.size} />}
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

/** The style sheet draws the numbers, so that a copy of the text has none. */
function NumberedLines({ text, isWrapped }: { readonly text: string; readonly isWrapped: boolean }) {
  const lines = useMemo(() => text.split(/(?<=\n)/, numberedLinesCountMax), [text]);
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
    <pre class={isWrapped ? 'numbered wrapped' : 'numbered'} tabIndex={0}>
      {lines.map((line, at) => (
        <span key={at} data-line={at + 1}>
          {line}
        </span>
      ))}
      {text.slice(lines.reduce((sum, line) => sum + line.length, 0))}
    </pre>
  );
}

function linksOf({ related }: Content): MarkdownLinks | undefined {
  return related && { hrefOf: related.hrefOf, image: (name, alt) => <RelatedPicture {...{ related, name, alt }} /> };
}
