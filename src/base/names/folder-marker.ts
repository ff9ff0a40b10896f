// Tools of S3 store an empty file whose name ends in a slash, so that a folder exists without files.

/** Such a file stands only for its folder. */
export function isFolderMarker(name: string, size: number): boolean {
  return size === 0 && name.endsWith('/');
}
