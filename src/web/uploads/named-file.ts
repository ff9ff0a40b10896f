// Turns dropped or selected files into named files. A name includes the file's relative folder path.

export interface NamedFile {
  readonly name: string;
  readonly content: File;
}

/** Names the files of a file or directory input. */
export function chosenFiles(files: Iterable<File>, folder: string): NamedFile[] {
  return [...files].map((content) => ({ name: folder + (content.webkitRelativePath || content.name), content }));
}

export interface Dropped {
  readonly files: NamedFile[];
  /** These cannot be stored, because a folder exists only as a part of its files' names. */
  readonly emptyFolders: string[];
}

/** Lists dropped files recursively. Call synchronously in the event handler: `dropped` is invalid afterwards. */
export async function droppedFiles(dropped: DataTransfer, folder: string): Promise<Dropped> {
  const ahead = [...dropped.items].map((item) => item.webkitGetAsEntry()).filter((entry) => entry !== null);
  const found: Dropped = { files: [], emptyFolders: [] };
  for (let entry = ahead.pop(); entry !== undefined; entry = ahead.pop()) {
    const name = folder + entry.fullPath.slice(1);
    if (isDirectory(entry)) {
      const children = await entriesOf(entry);
      if (children.length === 0) found.emptyFolders.push(name);
      for (const child of children) ahead.push(child);
    } else found.files.push({ name, content: await fileOf(entry as FileSystemFileEntry) });
  }
  return found;
}

function isDirectory(entry: FileSystemEntry): entry is FileSystemDirectoryEntry {
  return entry.isDirectory;
}

function fileOf(entry: FileSystemFileEntry): Promise<File> {
  return new Promise((resolve, reject) => entry.file(resolve, reject));
}

/** `readEntries` returns the entries in batches, and an empty batch at the end. */
async function entriesOf(directory: FileSystemDirectoryEntry): Promise<FileSystemEntry[]> {
  const reader = directory.createReader();
  const all: FileSystemEntry[] = [];
  for (;;) {
    const batch = await new Promise<FileSystemEntry[]>((resolve, reject) => reader.readEntries(resolve, reject));
    if (batch.length === 0) return all;
    all.push(...batch);
  }
}
