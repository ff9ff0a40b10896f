package cairn

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/lumeofs/lumeofs-go-sdk/cairn/files"
	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// PutOptions configure PutFrom.
type PutOptions struct {
	// Like is a similar stored blob. Only the chunks that it lacks are sent.
	Like Hash
}

// Put stores a blob unless the server has it.
func (s *Store) Put(ctx context.Context, content []byte) (Digest, error) {
	return s.PutFrom(ctx, bytes.NewReader(content), PutOptions{})
}

// PutFrom is like Put for all of an *os.File or other content that can be read more than once.
func (s *Store) PutFrom(ctx context.Context, content io.ReaderAt, options PutOptions) (Digest, error) {
	digest, err := sumAll(ctx, content)
	if err != nil {
		return Digest{}, err
	}
	return digest, s.putAll(ctx, map[Digest]source{digest: {content: content, like: options.Like}}, false)
}

// PutMany stores those of the blobs that the server lacks, small ones in batches. It returns all digests in order.
func (s *Store) PutMany(ctx context.Context, contents [][]byte) ([]Digest, error) {
	digests, sources := make([]Digest, len(contents)), map[Digest]source{}
	for i, content := range contents {
		digests[i] = Sum(content)
		sources[digests[i]] = source{content: bytes.NewReader(content)}
	}
	return digests, s.putAll(ctx, sources, false)
}

func sumAll(ctx context.Context, content io.ReaderAt) (Digest, error) {
	if content == nil {
		return Digest{}, invalid("content is nil")
	}
	return SumReader(ctx, io.NewSectionReader(content, 0, blobBytesMax))
}

// source is the content of a blob, or else the path of a file that has it.
type source struct {
	content io.ReaderAt
	path    string
	like    Hash
}

func (s source) use(work func(io.ReaderAt) error) error {
	if s.content != nil {
		return work(s.content)
	}
	file, err := os.Open(s.path)
	if err != nil {
		return err
	}
	defer file.Close()
	return s.describe(work(file))
}

// describe adds the file's path to an error.
func (s source) describe(err error) error {
	if err == nil || s.path == "" {
		return err
	}
	return fmt.Errorf("%s: %w", s.path, err)
}

func readAt(content io.ReaderAt, start, length int64) ([]byte, error) {
	data := make([]byte, length)
	count, err := content.ReadAt(data, start)
	if count == len(data) {
		return data, nil
	}
	if err == io.EOF {
		err = invalid("the content shrank during the upload")
	}
	return nil, err
}

func (s *Store) putAll(ctx context.Context, sources map[Digest]source, isCollectable bool) error {
	missing, err := s.negotiate(ctx, slices.Collect(maps.Keys(sources)), isCollectable)
	if err != nil {
		return err
	}
	slices.SortFunc(missing, largestFirst)
	var whole, deltas []Digest
	for _, digest := range missing {
		if digest.isLarge() && sources[digest].like != (Hash{}) {
			deltas = append(deltas, digest)
		} else {
			whole = append(whole, digest)
		}
	}
	batches := inBatches(whole)
	err = inParallel(ctx, len(batches), transfersMax, func(ctx context.Context, i int) error {
		if digest := batches[i][0]; isStreamed(batches[i]) {
			return s.putAlone(ctx, digest, sources[digest], isCollectable)
		}
		return s.writeBatch(ctx, batches[i], sources, isCollectable)
	})
	if err != nil {
		return err
	}
	return inParallel(ctx, len(deltas), deltasMax, func(ctx context.Context, i int) error {
		return s.putAlone(ctx, deltas[i], sources[deltas[i]], isCollectable)
	})
}

func (s *Store) putAlone(ctx context.Context, digest Digest, from source, isCollectable bool) error {
	return from.use(func(content io.ReaderAt) error {
		if from.like != (Hash{}) {
			base, target := wire.Message{}.Bytes(pb.StoredContentBlob, from.like[:]),
				wire.Message{}.Bool(pb.AssembleRequestHeaderAsPart, isCollectable)
			if _, isStored := s.tryDelta(ctx, content, digest, base, target); isStored {
				return nil
			}
		}
		return s.upload(ctx, content, digest, isCollectable)
	})
}

func (s *Store) writeBatch(ctx context.Context, batch []Digest, sources map[Digest]source, isCollectable bool) error {
	var request wire.Message
	for _, digest := range batch {
		err := sources[digest].use(func(content io.ReaderAt) error {
			data, err := readAt(content, 0, digest.Size)
			request = request.Bytes(pb.BatchWriteRequestItems,
				wire.Message{}.Bytes(pb.BatchWriteRequestItemDigest, digest.encode()).Bytes(pb.BatchWriteRequestItemData, data))
			return err
		})
		if err != nil {
			return err
		}
	}
	request = request.Bool(pb.BatchWriteRequestAsParts, isCollectable)
	return s.unaryWith(ctx, "cairn.v1.BlobService/BatchWrite", request, func(response wire.Fields, _ string) error {
		items := response.Messages(pb.BatchWriteResponseItems)
		for i, digest := range batch {
			if i >= len(items) || decodeDigest(items[i].Message(pb.BatchWriteResponseItemDigest)) != digest {
				return corrupt("the response does not acknowledge %v", digest.Hash)
			}
			if err := itemError(items[i].Message(pb.BatchWriteResponseItemStatus)); err != nil {
				return sources[digest].describe(err)
			}
		}
		return nil
	})
}

func (s *Store) upload(ctx context.Context, content io.ReaderAt, digest Digest, isCollectable bool) error {
	var committed int64
	send := func(server *Store, start int64) error {
		return server.doTransfer(ctx, server.streamCall(
			"zako.v1.transport.Transport/Upload",
			uploadRequests(content, digest, isCollectable, start),
			func(response wire.Fields) { committed = response.Int(pb.UploadResponseCommittedSize) },
		))
	}
	var err error
	if digest.Size < resumableBlobBytesMin {
		err = send(s, 0)
	} else {
		err = (&resumableUpload{digest: digest, isCollectable: isCollectable, send: send}).run(ctx, s.caller)
	}
	switch {
	case errors.Is(err, files.ErrFileAlreadyExists):
		return nil
	case errors.Is(err, files.ErrNetwork), errors.Is(err, files.ErrAuthenticationFailed):
		// A server that has the blob by now responds early, which can break the connection and spend the tokens.
		if missing, err := s.findMissing(ctx, []Digest{digest}, isCollectable); err == nil && len(missing) == 0 {
			return nil
		}
	case err == nil && committed != digest.Size:
		return corrupt("the response does not acknowledge %v", digest.Hash)
	}
	return err
}

// uploadRequests returns the messages that send a blob from an offset.
func uploadRequests(content io.ReaderAt, digest Digest, isCollectable bool, start int64) requests {
	resource := wire.Message{}.Bytes(pb.BlobResourceDigest, digest.encode()).
		Bytes(pb.BlobResourceRange, wire.Message{}.OptionalInt(pb.BlobRangeStart, start))
	return requests{
		first: wire.Message{}.Bytes(pb.UploadRequestMetadata, resource).Bool(pb.UploadRequestAsPart, isCollectable).
			Bool(pb.UploadRequestResumable, true),
		count: int((digest.Size - start + pieceBytes - 1) / pieceBytes),
		build: func(index int) (wire.Message, error) {
			at := start + int64(index)*pieceBytes
			data, err := readAt(content, at, min(pieceBytes, digest.Size-at))
			return wire.Message{}.Bytes(pb.UploadRequestChunk, data), err
		},
	}
}

// doTransfer adds the transport token that a server may require. A token is valid for one attempt on one server, so a
// retry may be refused until it has a new one.
func (s *Store) doTransfer(ctx context.Context, call bridge.Call) error {
	const protocolGRPC = 0
	request := wire.Message{}.OptionalInt(pb.GetTransportDetailsRequestSupportedProtocols, protocolGRPC)
	for count := 1; ; count++ {
		details, err := s.unary(ctx, "zako.v1.cas.ContentAddressableStorage/GetTransportDetails", request)
		if err != nil {
			return err
		}
		call.Header.Set("X-Cairn-Transport-Token", details.Text(pb.TransportDetailsAuthToken))
		if err := s.caller.Do(ctx, call); count == transportTokensMax || !errors.Is(err, files.ErrAuthenticationFailed) {
			return err
		}
	}
}
