package cairn

import (
	"cmp"
	"context"
	"os"
	"unicode/utf8"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// VersionOptions describe and restrict the next version of a name. A broken restriction is CodeFailedPrecondition.
type VersionOptions struct {
	// Message says why the version exists, in at most 4 KiB. It is dropped if the tree is unchanged.
	Message string
	// ExpectedVersion, if set, must be the latest version. 0 requires a new name.
	ExpectedVersion *int
	// MaxRemoved, if set, is the most entries that the version may remove. It needs the right to read the name.
	MaxRemoved *int
}

func (o VersionOptions) check() error {
	switch {
	case len(o.Message) > treeMessageBytesMax || !utf8.ValidString(o.Message):
		return invalid("Message must be UTF-8 of at most %d bytes", treeMessageBytesMax)
	case o.ExpectedVersion != nil && *o.ExpectedVersion < 0, o.MaxRemoved != nil && *o.MaxRemoved < 0:
		return invalid("ExpectedVersion and MaxRemoved must not be negative")
	}
	return nil
}

// NewVersion is the latest version of a name after a change. A caller that may not read the name gets no removals,
// and after a change of one path only Name, Version and StoredAt.
type NewVersion struct {
	Tree
	// Removed counts the entries that the version before had, and this one lacks. RemovedPaths has the first 1,000.
	Removed      int64
	RemovedPaths []string
}

// RemovePath stores the next version of a named tree without a file or folder. An absent path adds no version,
// if the caller may read the name.
func (s *Store) RemovePath(ctx context.Context, name, path string, options VersionOptions) (NewVersion, error) {
	if err := cmp.Or(options.check(), checkPath(path)); err != nil {
		return NewVersion{}, err
	}
	return s.edit(ctx, name, path, wire.Message{}.Bool(pb.EditNamedTreeRequestRemove, true), options)
}

func (s *Store) edit(
	ctx context.Context, name, path string, change wire.Message, options VersionOptions,
) (NewVersion, error) {
	host, _ := os.Hostname()
	request := change.Text(pb.EditNamedTreeRequestName, name).Text(pb.EditNamedTreeRequestPath, path).
		Text(pb.EditNamedTreeRequestHost, host).Text(pb.EditNamedTreeRequestMessage, options.Message).
		IntIfSet(pb.EditNamedTreeRequestExpectedVersion, options.ExpectedVersion).
		IntIfSet(pb.EditNamedTreeRequestMaxRemoved, options.MaxRemoved)
	response, err := s.unary(ctx, "cairn.v1.TreeService/EditNamedTree", request)
	return NewVersion{
		Tree:         s.decodeNamedTree(response.Message(pb.EditNamedTreeResponseTree)),
		Removed:      response.Int(pb.EditNamedTreeResponseRemovedCount),
		RemovedPaths: response.Texts(pb.EditNamedTreeResponseRemovedPaths),
	}, err
}
