package cairn

import (
	"cmp"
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
	// UnreadPaths are those of Paths that the sync could not read, and of which the tree has no earlier content. An empty
	// one stands for those that did not fit.
	UnreadPaths []string
}

// Omissions returns what the sync of a named tree left out.
func (t Tree) Omissions() Omissions {
	fields, _ := wire.Parse([]byte(t.omissions))
	return Omissions{Patterns: fields.Texts(pb.TreeOmissionsPatterns), Paths: fields.Texts(pb.TreeOmissionsPaths),
		Incomplete: fields.Int(pb.TreeOmissionsIncomplete) != 0, UnreadPaths: fields.Texts(pb.TreeOmissionsUnreadPaths)}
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

// recentVersions are the last versions that a Store has returned, for Checkout, which gets only a hash.
type recentVersions struct {
	mutex sync.Mutex
	// Those with omissions also have a list of their own, so that no others displace them.
	all, omitting []Tree
}

func (r *recentVersions) add(tree Tree) {
	if tree.Hash == (Hash{}) {
		return
	}
	r.mutex.Lock()
	defer r.mutex.Unlock()
	with := func(trees []Tree) []Tree {
		trees = append(slices.DeleteFunc(trees, func(other Tree) bool { return other.Hash == tree.Hash }), tree)
		return trees[max(0, len(trees)-recentVersionsMax):]
	}
	if r.all = with(r.all); tree.omissions != "" {
		r.omitting = with(r.omitting)
	}
}

func (r *recentVersions) find(hash Hash) Tree {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	in := func(trees []Tree) (found Tree) {
		if at := slices.IndexFunc(trees, func(tree Tree) bool { return tree.Hash == hash }); at >= 0 {
			found = trees[at]
		}
		return found
	}
	omitting := in(r.omitting)
	tree := cmp.Or(in(r.all), omitting, Tree{Hash: hash})
	tree.omissions = omitting.omissions
	return tree
}
