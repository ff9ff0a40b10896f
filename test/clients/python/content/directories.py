"""Local directories as dicts of relative paths and contents."""


def write(root, files):
    for path, data in files.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_bytes(data)
    return root


def paths_in(root):
    """All but those of the directory's record."""
    return [path for path in root.rglob("*") if path.relative_to(root).parts[0] != ".cairn"]


def read(root):
    return {str(path.relative_to(root)): path.read_bytes() for path in paths_in(root) if path.is_file()}
