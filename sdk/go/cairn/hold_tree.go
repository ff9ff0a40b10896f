// What keeps a checkout from ending halfway: a read hold on its tree, and a check for content that a cache has evicted.

package cairn

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

const (
	// The server ends a hold five minutes after its last renewal.
	holdRenewal = 30 * time.Second
	// How long a finished checkout waits for its hold to end.
	holdEndTimeout = 2 * time.Second
)

// holdTree protects a tree from GC and eviction until release is called. If the server refuses, the read continues.
func (s *Store) holdTree(ctx context.Context, tree Hash) (release func()) {
	const method = "cairn.v1.RetentionService/HoldContent"
	var id [16]byte
	rand.Read(id[:])
	renewing, stop := context.WithCancel(ctx)
	take := func() bool {
		_, err := s.unary(renewing, method, wire.Message{}.Bytes(pb.HoldContentRequestHoldId, id[:]).
			Bytes(pb.HoldContentRequestTree, tree[:]))
		return err == nil
	}
	wasHeld, stopped := take(), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-renewing.Done():
				return
			case <-time.After(holdRenewal):
				wasHeld = take() || wasHeld
			}
		}
	}()
	return func() {
		stop()
		if <-stopped; wasHeld {
			ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), holdEndTimeout)
			defer cancel()
			_, _ = s.unary(ending, method, wire.Message{}.Bytes(pb.HoldContentRequestHoldId, id[:]))
		}
	}
}

// lacksContent reports whether a file is neither on the server nor in the directory.
func (s *Store) lacksContent(ctx context.Context, entries []Entry, directory string, target destination) bool {
	var digests []Digest
	for _, entry := range entries {
		if entry.Kind == File {
			digests = append(digests, entry.Digest)
		}
	}
	// A lookup needs a quorum, and the downloads may succeed without one.
	missing, _ := s.findMissing(ctx, digests, true)
	isMissing := map[Digest]bool{}
	for _, digest := range missing {
		isMissing[digest] = true
	}
	if target.root, _ = os.OpenRoot(directory); target.root != nil {
		defer target.root.Close()
	}
	for _, entry := range entries {
		if entry.Kind == File && isMissing[entry.Digest] && target.needs(ctx, entry) {
			return true
		}
	}
	return false
}

func (d *destination) needs(ctx context.Context, file Entry) bool {
	if d.excludesAtOrAbove(file.Path, false) {
		return false
	}
	if d.root == nil {
		return true
	}
	existing, err := d.root.Lstat(file.Path)
	return err != nil || !d.matches(ctx, file, existing)
}

func evictedTree(tree Hash) error {
	return bridge.NamedError("not_found", fmt.Sprintf("the cache no longer has all of the tree %v: sync it again", tree))
}
