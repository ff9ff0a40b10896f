// Opens a PDF with PDF.js, which is large and therefore imported on demand. Only its renderer is used: the scripts,
// forms and links of a document do nothing. Vite turns each `new URL` below into assets with hashed names.

import { GlobalWorkerOptions, getDocument, type PDFDocumentProxy } from 'pdfjs-dist/legacy/build/pdf.mjs';

GlobalWorkerOptions.workerSrc = new URL(
  '../../../node_modules/pdfjs-dist/legacy/build/pdf.worker.min.mjs',
  import.meta.url,
).href;

type AssetKind = 'cMapUrl' | 'standardFontDataUrl' | 'wasmUrl';

const assetUrls: Readonly<Record<AssetKind, (stem: string) => URL>> = {
  /** Character maps, for Chinese, Japanese and Korean text. */
  cMapUrl: (stem) => new URL(`../../../node_modules/pdfjs-dist/cmaps/${stem}.bcmap`, import.meta.url),
  /** The symbol fonts that a document need not embed. */
  standardFontDataUrl: (stem) =>
    new URL(`../../../node_modules/pdfjs-dist/standard_fonts/${stem}.pfb`, import.meta.url),
  /** Decoders for the image formats of scanned pages. A pattern would also include the engine for scripts. */
  wasmUrl: (stem) =>
    stem === 'jbig2'
      ? new URL('../../../node_modules/pdfjs-dist/wasm/jbig2.wasm', import.meta.url)
      : new URL('../../../node_modules/pdfjs-dist/wasm/openjpeg.wasm', import.meta.url),
};

class BinaryDataFactory {
  async fetch({ kind, filename }: { readonly kind: AssetKind; readonly filename: string }) {
    const response = await fetch(assetUrls[kind](filename.slice(0, filename.lastIndexOf('.'))));
    return response.bytes();
  }
}

/** Undefined if the document is damaged or needs a password. `signal` frees the document and its worker. */
export function openPdf(data: Uint8Array, signal: AbortSignal): Promise<PDFDocumentProxy | undefined> {
  signal.throwIfAborted();
  const task = getDocument({ data, BinaryDataFactory });
  signal.addEventListener('abort', () => void task.destroy());
  return task.promise.catch(() => undefined);
}
