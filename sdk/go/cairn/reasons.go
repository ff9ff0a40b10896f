package cairn

import (
	"errors"

	"github.com/lumeofs/lumeofs-go-sdk/cairn/files"
	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
)

// Values of Error.Reason, which docs/reference/errors.md explains.
const (
	// ReasonUnseenChanges refuses a version that would drop changes which its directory has not seen.
	ReasonUnseenChanges = "unseen_changes"
	// ReasonShrinks refuses a version that would empty or halve what it replaces.
	ReasonShrinks = "shrinks"
	// ReasonNotStored fails a checkout of a version that lacks a path which its sync could not read.
	ReasonNotStored = "not_stored"
	// ReasonOldServer refuses a call that needs a later release of the server.
	ReasonOldServer = "old_server"
)

// asLost converts ErrNotFound for a blob that a tree references, which would say that it was never written.
func asLost(err error) error {
	var missing *files.Error
	if !errors.As(err, &missing) || !missing.Is(ErrNotFound) {
		return err
	}
	return errorWithReason("corrupt", "content of the tree is lost: "+missing.Message, files.ReasonContentLost)
}

func isLost(err error) bool {
	var lost *files.Error
	return errors.As(err, &lost) && lost.Reason == files.ReasonContentLost
}

func errorWithReason(code, message, reason string) error {
	err := bridge.NamedError(code, message).(*files.Error)
	err.Reason = reason
	return err
}
