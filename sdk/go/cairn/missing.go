package cairn

import (
	"context"
	"slices"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// FindMissing returns the digests that the server does not have as standalone blobs, in order and without duplicates.
// A blob that only a file or a named tree keeps counts as missing.
func (s *Store) FindMissing(ctx context.Context, digests []Digest) ([]Digest, error) {
	return s.findMissing(ctx, digests, false)
}

func (s *Store) findMissing(ctx context.Context, digests []Digest, isCollectable bool) (missing []Digest, err error) {
	for batch := range slices.Chunk(without(digests, nil), batchItemsMax) {
		request := encodeDigests(pb.FindMissingRequestDigests, batch).Bool(pb.FindMissingRequestAsParts, isCollectable)
		response, err := s.unary(ctx, "cairn.v1.BlobService/FindMissing", request)
		if err != nil {
			return nil, err
		}
		found, err := decodeMissing(response.Messages(pb.FindMissingResponseMissing), batch)
		if err != nil {
			return nil, err
		}
		missing = append(missing, found...)
	}
	return missing, nil
}

// isCache reports whether the server evicts blobs. Only a cache reports when a lease ends.
func (s *Store) isCache(ctx context.Context) (bool, error) {
	response, err := s.unary(ctx, "cairn.v1.RetentionService/ExtendLease", nil)
	return response.Int(pb.ExtendLeaseResponseKeptUntilMs) != 0, err
}

// negotiate returns the digests to upload. For standalone blobs, the server first promotes its collectable copies.
func (s *Store) negotiate(ctx context.Context, digests []Digest, isCollectable bool) ([]Digest, error) {
	missing, err := s.findMissing(ctx, digests, true)
	if CodeOf(err) == CodePermissionDenied {
		// A caller that may only write cannot ask, so it sends everything.
		return without(digests, nil), nil
	}
	if err != nil || isCollectable {
		return missing, err
	}
	collectable, err := s.findMissing(ctx, without(digests, missing), false)
	for batch := range slices.Chunk(collectable, batchItemsMax) {
		// If promotion fails, the upload either succeeds or reports the real error.
		sent := requests{first: encodeDigests(pb.PromoteRequestDigests, batch)}
		result, err := s.streamResult(ctx, "cairn.v1.DeltaService/Promote", pb.PromoteResponseResult, sent)
		if err == nil {
			if batch, err = decodeMissing(result.Messages(pb.PromoteResponseResultMissing), batch); err != nil {
				return nil, err
			}
		}
		missing = append(missing, batch...)
	}
	return missing, err
}

func decodeMissing(digests []wire.Fields, requested []Digest) (missing []Digest, err error) {
	for _, fields := range digests {
		missing = append(missing, decodeDigest(fields))
	}
	if len(without(missing, requested)) > 0 {
		return nil, corrupt("the response has a digest that was not requested")
	}
	return missing, nil
}

// without returns the distinct digests that are not excluded, in order.
func without(digests, excluded []Digest) (rest []Digest) {
	seen := map[Digest]bool{}
	for _, digest := range excluded {
		seen[digest] = true
	}
	for _, digest := range digests {
		if !seen[digest] {
			seen[digest], rest = true, append(rest, digest)
		}
	}
	return rest
}
