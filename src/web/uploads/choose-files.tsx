// Buttons that open the file and folder pickers.

import { useRef } from 'preact/hooks';
import { useTexts } from '../state/preferences.js';
import { chosenFiles } from './named-file.js';
import { uploadPicked } from './upload-picked.js';

export function ChooseFiles({ folder }: { readonly folder: string }) {
  const texts = useTexts();
  return (
    <>
      <Chooser label={texts.files.chooseFolder} folder={folder} isForFolders />
      <Chooser label={texts.files.chooseFiles} folder={folder} />
    </>
  );
}

interface ChooserProps {
  readonly label: string;
  readonly folder: string;
  readonly isForFolders?: boolean;
}

function Chooser({ label, folder, isForFolders = false }: ChooserProps) {
  const texts = useTexts();
  const field = useRef<HTMLInputElement>(null);
  const take = ({ currentTarget }: { readonly currentTarget: HTMLInputElement }) => {
    uploadPicked({ files: chosenFiles(currentTarget.files ?? [], folder), emptyFolders: [] }, folder, texts);
    // Reset the input, so that selecting the same files again fires a change event.
    currentTarget.value = '';
  };
  return (
    <>
      <button type="button" class={isForFolders ? '' : 'primary'} onClick={() => field.current?.click()}>
        {label}
      </button>
      <input
        ref={field}
        type="file"
        multiple
        hidden
        aria-label={label}
        onChange={take}
        {...(isForFolders && { webkitdirectory: true })}
      />
    </>
  );
}
