package cairn

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// localUse is what a call does with the entries of its directory.
type localUse int

const (
	keepsLocal localUse = iota
	sendsLocal
	destroysLocal
)

// checkIgnore refuses a pattern that matches nothing, but is the path of an entry that the call would send, write or
// delete. For the directory work, that is work/results/ in place of /results/. A checkout passes its tree.
func checkIgnore(lines []string, directory string, tree []Entry, use localUse) error {
	lines, directory = rulesOf(lines), realPath(directory)
	ignored := compilePatterns(lines)
	local := sync.OnceValue(func() []Entry { return localEntries(directory, ignored) })
	for _, line := range lines {
		if use == sendsLocal && leavesNothing(line, lines, directory) {
			continue
		}
		literals, intended := readAsPath(line, directory, use)
		literals = slices.DeleteFunc(literals, func(name string) bool {
			return ignored.match(name, isRealDirectory(filepath.Join(directory, name)))
		})
		if len(literals) == 0 && intended.isEmpty() {
			continue
		}
		own := compilePatterns([]string{line})
		if slices.ContainsFunc(tree, own.matchEntry) || slices.ContainsFunc(local(), own.matchEntry) {
			continue
		}
		atRisk := tree
		if use != keepsLocal {
			atRisk = slices.Concat(local(), tree)
		}
		for _, entry := range atRisk {
			if (slices.Contains(literals, entry.Path) || intended.matchEntry(entry)) && !ignored.matchEntry(entry) {
				return invalid("Ignore pattern %q matches nothing, so it would not exclude %q. "+
					"Patterns are relative to the directory, as in a .gitignore", line, entry.Path)
			}
		}
	}
	return nil
}

// readAsPath returns the existing entries that the line names literally, and what it would match if it were relative to
// the working directory.
func readAsPath(line, directory string, use localUse) (literals []string, intended patterns) {
	slash := line[len(strings.TrimSuffix(line, "/")):]
	fromTop, fromShell := filepath.Join(directory, line), shellPath(line)
	for _, path := range []string{fromTop, fromShell} {
		name, err := filepath.Rel(directory, path)
		if err != nil || name == "." || !filepath.IsLocal(name) {
			continue
		}
		name = filepath.ToSlash(name)
		// A shell completes a link to a directory with a slash. A sync sends nothing from behind a link.
		if _, err := os.Stat(path + slash); err == nil && (use != sendsLocal || slash == "" || isRealDirectory(path)) {
			literals = append(literals, name)
		}
		// A pattern with "../" never matches, also if it leads back into the directory.
		if strings.Contains(line, "../") || (path != fromTop && strings.Contains(line, "/")) {
			intended = compilePatterns([]string{"/" + name + slash})
		}
	}
	return literals, intended
}

// leavesNothing reports whether the line, read as a path, excludes all of the directory. No caller means that: dist/*
// comes from the .gitignore above dist, perhaps with !dist/.gitkeep. Any other exception may be the list of what to send.
func leavesNothing(line string, lines []string, directory string) bool {
	name, err := filepath.Rel(directory, shellPath(line))
	if err != nil || !slices.Contains([]string{"*", "**", "**/*"}, name) || !strings.HasSuffix(line, "*") {
		return false
	}
	exception := "!" + strings.TrimSuffix(line, name)
	return !slices.ContainsFunc(lines, func(each string) bool {
		return strings.HasPrefix(each, exception) && !strings.HasPrefix(each, exception+".")
	})
}

// shellPath returns the absolute path that a shell would take the line for.
func shellPath(line string) string {
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(line, "~/") {
		line = home + line[1:]
	}
	parent, base := filepath.Split(filepath.Clean(line))
	return filepath.Join(realPath(parent), base)
}

func isRealDirectory(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.IsDir()
}

func (p patterns) matchEntry(entry Entry) bool {
	return p.match(entry.Path, entry.Kind == EmptyDirectory)
}

// localEntries lists each directory as an EmptyDirectory. It does not enter those that are ignored or unreadable.
func localEntries(directory string, ignored patterns) (entries []Entry) {
	_ = fs.WalkDir(os.DirFS(directory), ".", func(name string, found fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if !found.IsDir() {
			entries = append(entries, Entry{Path: name, Kind: File})
			return nil
		}
		entries = append(entries, Entry{Path: name, Kind: EmptyDirectory})
		if ignored.match(name, true) {
			return fs.SkipDir
		}
		return nil
	})
	return entries
}

// realPath returns an absolute path, and resolves the links in the part of it that exists.
func realPath(path string) string {
	path, _ = filepath.Abs(path)
	if resolved, err := filepath.EvalSymlinks(path); err == nil || filepath.Dir(path) == path {
		return resolved
	}
	return filepath.Join(realPath(filepath.Dir(path)), filepath.Base(path))
}
