// Files that somebody has dropped or chosen, with the folders that they came in as the beginning of their names.

export interface NamedFile {
  readonly name: string;
  readonly content: File;
}

/** Those of a file field, also one for whole folders. */
export function chosenFiles(files: Iterable<File>, folder: string): NamedFile[] {
  return [...files].map((content) => ({ name: folder + (content.webkitRelativePath || content.name), content }));
}

/** Everything in what was dropped. Must be called at once, since the browser forgets it after the event. */
export async function droppedFiles(dropped: DataTransfer, folder: string): Promise<NamedFile[]> {
  const entries = [...dropped.items].map((item) => item.webkitGetAsEntry()).filter((entry) => entry !== null);
  const files: NamedFile[] = [];
  const ahead = [...entries];
  for (let entry = ahead.pop(); entry !== undefined; entry = ahead.pop()) {
    if (isDirectory(entry)) ahead.push(...(await entriesOf(entry)));
    else files.push({ name: folder + entry.fullPath.slice(1), content: await fileOf(entry as FileSystemFileEntry) });
  }
  return files;
}

function isDirectory(entry: FileSystemEntry): entry is FileSystemDirectoryEntry {
  return entry.isDirectory;
}

function fileOf(entry: FileSystemFileEntry): Promise<File> {
  return new Promise((resolve, reject) => entry.file(resolve, reject));
}

/** A reader gives some at a time, and none at the end. */
async function entriesOf(directory: FileSystemDirectoryEntry): Promise<FileSystemEntry[]> {
  const reader = directory.createReader();
  const all: FileSystemEntry[] = [];
  for (;;) {
    const some = await new Promise<FileSystemEntry[]>((resolve, reject) => reader.readEntries(resolve, reject));
    if (some.length === 0) return all;
    all.push(...some);
  }
}
