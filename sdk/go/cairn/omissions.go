package cairn

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// Omissions are what a sync left out of a named version. A checkout does not delete it.
type Omissions struct {
	// Patterns are exclude patterns, as in a .gitignore file.
	Patterns []string
	// Paths are further paths that were left out, with everything below them.
	Paths []string
	// Incomplete means that the sync could not store an entry that it did not exclude, or could not store it intact.
	Incomplete bool
}

// Omissions returns what the sync of a named tree left out.
func (t Tree) Omissions() Omissions {
	fields, _ := wire.Parse([]byte(t.omissions))
	return Omissions{Patterns: fields.Texts(pb.TreeOmissionsPatterns), Paths: fields.Texts(pb.TreeOmissionsPaths),
		Incomplete: fields.Int(pb.TreeOmissionsIncomplete) != 0}
}

// exclusions are what the sync's caller chose to leave out.
func (o Omissions) exclusions() Omissions {
	if o.Incomplete {
		o.Paths = nil
	}
	return o
}

// encodeOmissions drops the paths, and then the patterns, that exceed the limit of a version.
func encodeOmissions(patterns, paths []string) (message wire.Message) {
	size := 0
	ifFits := func(text string) string {
		text = withoutInvalidBytes(text)
		if size += len(text) + omissionOverheadBytes; size > omissionsBytesMax {
			return ""
		}
		return text
	}
	for _, line := range rulesOf(patterns) {
		message = message.Text(pb.TreeOmissionsPatterns, ifFits(line))
	}
	for _, name := range paths {
		message = message.Text(pb.TreeOmissionsPaths, ifFits(name))
	}
	return message
}

func withoutInvalidBytes(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

// invalidRun matches bytes that are not UTF-8 and their replacements, whose number differs between decoders.
var invalidRun = regexp.MustCompile(`\x{FFFD}+`)

// matcher reports whether a path is left out.
type matcher func(name string, isDirectory bool) bool

// below takes paths that are relative to a folder.
func (m matcher) below(folder string) matcher {
	return func(name string, isDirectory bool) bool { return m(path.Join(folder, name), isDirectory) }
}

func (o Omissions) matcher() matcher {
	rules, paths := compilePatterns(o.Patterns), map[string]bool{}
	for _, name := range o.Paths {
		paths[invalidRun.ReplaceAllString(name, "\uFFFD")] = true
	}
	return func(name string, isDirectory bool) bool {
		for above := invalidRun.ReplaceAllString(name, "\uFFFD"); above != "."; above = path.Dir(above) {
			if paths[above] {
				return true
			}
		}
		return rules.match(name, isDirectory)
	}
}

// recentVersions are the last versions with omissions that a Store has returned, for Checkout, which gets only a hash.
type recentVersions struct {
	mutex sync.Mutex
	trees []Tree
}

func (r *recentVersions) add(tree Tree) {
	if tree.omissions == "" {
		return
	}
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.trees = append(slices.DeleteFunc(r.trees, func(other Tree) bool { return other.Hash == tree.Hash }), tree)
	r.trees = r.trees[max(0, len(r.trees)-recentVersionsMax):]
}

func (r *recentVersions) find(hash Hash) Tree {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if at := slices.IndexFunc(r.trees, func(tree Tree) bool { return tree.Hash == hash }); at >= 0 {
		return r.trees[at]
	}
	return Tree{Hash: hash}
}
