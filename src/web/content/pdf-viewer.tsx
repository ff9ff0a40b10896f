// Previews a PDF one page at a time, on a canvas. Screen readers get the page's text.

import type { PDFDocumentProxy, PDFPageProxy } from 'pdfjs-dist/legacy/build/pdf.mjs';
import { useRef, useState } from 'preact/hooks';
import { asIterable } from '../../client/arguments.js';
import { Failure } from '../components/failure.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { type Content, readPrefix } from './content.js';

type TextContent = Awaited<ReturnType<PDFPageProxy['getTextContent']>>;

const sidePixelsMax = 4096;

export function PdfViewer({ content }: { readonly content: Content }) {
  const texts = useTexts();
  const [number, setNumber] = useState(1);
  const { value, error, reload } = useLoaded(
    async (signal) => {
      const [{ openPdf }, bytes] = await Promise.all([
        import('./open-pdf.js'),
        readPrefix(content, content.size, signal),
      ]);
      return { pdf: await openPdf(bytes, signal) };
    },
    [content.path],
  );
  if (error) return <Failure error={error} onRetry={reload} />;
  if (value === undefined) return <p class="viewer quiet waiting">{texts.loading}</p>;
  const { pdf } = value;
  if (pdf === undefined) return <p class="viewer quiet">{texts.viewer.unreadablePdf}</p>;
  const show = (wanted: number) => setNumber(Math.min(Math.max(Math.trunc(wanted) || 1, 1), pdf.numPages));
  return (
    <div class="viewer framed">
      <div class="bar">
        <button type="button" aria-disabled={number === 1} onClick={() => show(number - 1)}>
          {texts.viewer.previousPage}
        </button>
        <span>
          <input
            type="number"
            aria-label={texts.viewer.page}
            min={1}
            max={pdf.numPages}
            value={number}
            onChange={({ currentTarget }) => show(currentTarget.valueAsNumber)}
          />
          {` / ${pdf.numPages}`}
        </span>
        <button type="button" aria-disabled={number === pdf.numPages} onClick={() => show(number + 1)}>
          {texts.viewer.nextPage}
        </button>
      </div>
      <Page key={number} pdf={pdf} number={number} />
    </div>
  );
}

function Page({ pdf, number }: { readonly pdf: PDFDocumentProxy; readonly number: number }) {
  const element = useRef<HTMLCanvasElement>(null);
  const { value: text, error } = useLoaded(
    async (signal) => {
      const canvas = element.current!;
      const page = await pdf.getPage(number);
      signal.throwIfAborted();
      const { width, height } = page.getViewport({ scale: 1 });
      // Twice the resolution, so that a page stays legible when it is zoomed.
      const scale = Math.min(
        (2 * canvas.clientWidth * devicePixelRatio) / width,
        sidePixelsMax / Math.max(width, height),
      );
      const viewport = page.getViewport({ scale });
      Object.assign(canvas, { width: viewport.width, height: viewport.height });
      const rendering = page.render({ canvas, viewport });
      signal.addEventListener('abort', () => rendering.cancel());
      await rendering.promise;
      // `getTextContent` iterates this stream, which WebKit cannot.
      const items: TextContent['items'] = [];
      for await (const part of asIterable<TextContent>(page.streamTextContent())) items.push(...part.items);
      page.cleanup();
      return items.map((item) => ('str' in item ? item.str + (item.hasEOL ? '\n' : '') : '')).join('');
    },
    [pdf, number],
  );
  if (error) return <Failure error={error} />;
  return (
    <>
      <canvas ref={element} />
      <p class="hidden">{text}</p>
    </>
  );
}
