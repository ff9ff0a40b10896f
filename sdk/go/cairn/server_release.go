package cairn

import (
	"context"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
)

// requireCurrentServer is the release check of package files, for a call that relies on a restriction in an RPC.
func (s *Store) requireCurrentServer(ctx context.Context) error {
	return s.caller.RequireRelease(ctx, func(ctx context.Context) (string, error) {
		response, err := s.unary(ctx, "cairn.v1.ClusterService/GetTime", nil)
		if CodeOf(err) == CodeUnimplemented {
			return "", nil
		}
		return response.Text(pb.GetTimeResponseRelease), err
	})
}
