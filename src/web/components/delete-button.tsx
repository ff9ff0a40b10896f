// The button of a deletion that takes many requests. It shows their progress, and ignores clicks until they are done.

import { useState } from 'preact/hooks';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';

export type OnProgress = (doneCount: number, allCount: number) => void;

export interface DeleteButtonProps {
  readonly label: string;
  /** Asks for the confirmation, and deletes. */
  readonly onDelete: (onProgress: OnProgress) => Promise<void>;
}

export function DeleteButton({ label, onDelete }: DeleteButtonProps) {
  const texts = useTexts();
  const [progress, setProgress] = useState<string>();
  const start = async () => {
    if (progress !== undefined) return;
    setProgress(texts.working);
    await attempt(() => onDelete((done, all) => setProgress(texts.files.deleting(done, all))));
    setProgress(undefined);
  };
  // A disabled button could not take the focus back from the dialog.
  return (
    <button type="button" class="danger" onClick={start} aria-disabled={progress !== undefined}>
      {progress ?? label}
    </button>
  );
}
