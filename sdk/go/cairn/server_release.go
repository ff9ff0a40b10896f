// The one check of a server's release. An older server ignores the fields that it does not know, so a call that relies
// on a guard makes this check first.

package cairn

import (
	"context"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
)

// requireCurrentServer asks until a server has passed, since one that has failed may be upgraded meanwhile. Only servers
// of 0.12.0 and later report a release.
func (s *Store) requireCurrentServer(ctx context.Context) error {
	if s.isServerCurrent.Load() {
		return nil
	}
	response, err := s.unary(ctx, "cairn.v1.ClusterService/GetTime", nil)
	if err != nil && CodeOf(err) != CodeUnimplemented {
		return err
	}
	if response.Text(pb.GetTimeResponseRelease) == "" {
		const message = "the server is older than 0.12.0, and would ignore the guards of this call: upgrade it first"
		return errorWithReason("unimplemented", message, ReasonOldServer)
	}
	s.isServerCurrent.Store(true)
	return nil
}
