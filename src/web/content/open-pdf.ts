// Opens a PDF with PDF.js, which is large and therefore imported on demand. Only its renderer is used: the scripts,
// forms and links of a document do nothing. Vite turns each `new URL` below into assets with hashed names.

import { GlobalWorkerOptions, getDocument, type PDFDocumentProxy } from 'pdfjs-dist/legacy/build/pdf.mjs';

GlobalWorkerOptions.workerSrc = new URL(
  '../../../node_modules/pdfjs-dist/legacy/build/pdf.worker.min.mjs',
  import.meta.url,
).href;

const load = async (url: URL) => new Uint8Array(await (await fetch(url)).arrayBuffer());
const stemOf = (filename: string) => filename.slice(0, filename.lastIndexOf('.'));

/** Character maps, for Chinese, Japanese and Korean text. */
class CMapReaderFactory {
  async fetch({ name }: { readonly name: string }) {
    const cMapData = await load(new URL(`../../../node_modules/pdfjs-dist/cmaps/${name}.bcmap`, import.meta.url));
    return { cMapData, isCompressed: true };
  }
}

/** The symbol fonts that a document need not embed. */
class StandardFontDataFactory {
  fetch({ filename }: { readonly filename: string }) {
    return load(new URL(`../../../node_modules/pdfjs-dist/standard_fonts/${stemOf(filename)}.pfb`, import.meta.url));
  }
}

/** Decoders for the image formats of scanned pages. */
class WasmFactory {
  fetch({ filename }: { readonly filename: string }) {
    return load(new URL(`../../../node_modules/pdfjs-dist/wasm/${stemOf(filename)}.wasm`, import.meta.url));
  }
}

/** Undefined if the document is damaged or needs a password. `signal` frees the document and its worker. */
export function openPdf(data: Uint8Array, signal: AbortSignal): Promise<PDFDocumentProxy | undefined> {
  signal.throwIfAborted();
  const assets = { CMapReaderFactory, StandardFontDataFactory, WasmFactory, useWorkerFetch: false };
  const task = getDocument({ data, isEvalSupported: false, ...assets });
  signal.addEventListener('abort', () => void task.destroy());
  return task.promise.catch(() => undefined);
}
