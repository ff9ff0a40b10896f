// Accepts files dropped anywhere in the window, and shows their destination folder.

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { attempt, notice } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { droppedFiles } from './named-file.js';
import { addUpload } from './uploads.js';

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
      const dropped = droppedFiles(event.dataTransfer, folder);
      void attempt(async () => {
        const { files, emptyFolders } = await dropped;
        if (emptyFolders.length > 0) notice.value = texts.uploads.emptyFolders(emptyFolders.length, emptyFolders[0]!);
        addUpload(folder, files);
      });
    };
    const listeners = { dragenter: enter(1), dragover: enter(0), dragleave: enter(-1), drop } as const;
    for (const [name, listener] of Object.entries(listeners)) addEventListener(name, listener as EventListener);
    return () => {
      for (const [name, listener] of Object.entries(listeners)) removeEventListener(name, listener as EventListener);
    };
  }, [folder, texts]);
  return isOver ? <div class="drop">{texts.files.drop(folder)}</div> : null;
}
