package cairn

import (
	"context"
	"errors"

	"github.com/lumeofs/lumeofs-go-sdk/cairn/files"
	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// resumableUpload retries a large upload from the offset that the server has reached. Only the server that received the
// bytes has them, so an attempt stays with its server for as long as it makes progress.
type resumableUpload struct {
	digest        Digest
	isCollectable bool
	send          func(server *Store, start int64) error
	hasBegun      bool
	furthest      int64
}

func (u *resumableUpload) run(ctx context.Context, caller bridge.Caller) error {
	return caller.Retry(ctx, func() int64 { return u.furthest }, func(once bridge.Caller) error {
		return u.attempt(ctx, &Store{caller: once}, caller.HasRetries)
	})
}

func (u *resumableUpload) attempt(ctx context.Context, server *Store, hasRetries bool) (err error) {
	var start int64
	if u.hasBegun {
		if start, err = u.getOffset(ctx, server); err != nil {
			return err
		}
	}
	u.hasBegun = true
	for {
		switch err := u.send(server, start); {
		case start > 0 && errors.Is(err, files.ErrInvalidParameter):
			// The server has lost the earlier bytes, or they were wrong.
			start = 0
		case hasRetries && errors.Is(err, files.ErrNetwork):
			before := u.furthest
			if start, _ = u.getOffset(ctx, server); start <= before {
				return err
			}
		default:
			return err
		}
	}
}

func (u *resumableUpload) getOffset(ctx context.Context, server *Store) (int64, error) {
	request := wire.Message{}.Bytes(pb.GetUploadOffsetRequestDigest, u.digest.encode()).
		Bool(pb.GetUploadOffsetRequestAsPart, u.isCollectable)
	response, err := server.unary(ctx, "cairn.v1.BlobService/GetUploadOffset", request)
	if bridge.HasLostServer(err) {
		return 0, err
	}
	if err != nil {
		// The upload starts again, and reports the problem if it lasts.
		return 0, nil
	}
	offset := min(max(response.Int(pb.GetUploadOffsetResponseOffset), 0), u.digest.Size)
	u.furthest = max(u.furthest, offset)
	return offset, nil
}
