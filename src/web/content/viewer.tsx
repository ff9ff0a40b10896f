// Chooses the preview for some content.

import { useState } from 'preact/hooks';
import { useTexts } from '../state/preferences.js';
import { type Content, previewBytesMax } from './content.js';
import { kindOf } from './content-kind.js';
import { MediaViewer } from './media-viewer.js';
import { PdfViewer } from './pdf-viewer.js';
import { TextViewer } from './text-viewer.js';

export function Viewer({ content }: { readonly content: Content }) {
  return <Preview key={`${content.path} ${content.name}`} content={content} />;
}

function Preview({ content }: { readonly content: Content }) {
  const texts = useTexts();
  const [kind, setKind] = useState(kindOf(content));
  if (content.size === 0) return <p class="viewer quiet">{texts.viewer.empty}</p>;
  if ((kind === 'image' || kind === 'pdf') && content.size > previewBytesMax)
    return <p class="viewer quiet">{texts.viewer.tooLarge}</p>;
  if (kind === 'text' || kind === 'markdown' || kind === 'table') return <TextViewer content={content} kind={kind} />;
  if (kind === 'pdf') return <PdfViewer content={content} />;
  if (kind !== 'unknown') return <MediaViewer content={content} kind={kind} />;
  return (
    <div class="viewer quiet">
      <p>{texts.viewer.none}</p>
      <button type="button" onClick={() => setKind('text')}>
        {texts.viewer.showText}
      </button>
    </div>
  );
}
