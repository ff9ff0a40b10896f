// Accepts files dropped anywhere in the window, and shows their destination folder.

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { useTexts } from '../state/preferences.js';
import { droppedFiles } from './named-file.js';
import { uploadPicked } from './upload-picked.js';

export function DropTarget({ folder }: { readonly folder: string }) {
  const texts = useTexts();
  const [isOver, setOver] = useState(false);
  /** Nested elements each fire dragenter and dragleave, so count them. */
  const depth = useRef(0);
  useLayoutEffect(() => {
    const enter = (step: number) => (event: DragEvent) => {
      if (event.dataTransfer?.types.includes('Files') !== true) return;
      event.preventDefault();
      depth.current += step;
      setOver(depth.current > 0);
    };
    const drop = (event: DragEvent) => {
      if (event.dataTransfer?.types.includes('Files') !== true) return;
      event.preventDefault();
      depth.current = 0;
      setOver(false);
      uploadPicked(droppedFiles(event.dataTransfer, folder), folder, texts);
    };
    const listeners = { dragenter: enter(1), dragover: enter(0), dragleave: enter(-1), drop } as const;
    for (const [name, listener] of Object.entries(listeners)) addEventListener(name, listener as EventListener);
    return () => {
      for (const [name, listener] of Object.entries(listeners)) removeEventListener(name, listener as EventListener);
    };
  }, [folder, texts]);
  return isOver ? <div class="drop">{texts.files.drop(folder)}</div> : null;
}
