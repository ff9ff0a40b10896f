package files

import (
	"bytes"
	"context"
	"crypto/sha256"
	"hash"
	"io"
	"runtime"
)

// checkedReader returns only verified bytes, and fails with ErrStorage at the first mismatching chunk. For a chunk
// above heldBackBytesMax, only the tail is withheld until the check.
//
// Chunks are hashed on other cores while the next ones arrive. Only the caller's goroutine reads the content, so an
// abandoned reader leaves nothing to stop.
type checkedReader struct {
	content io.Reader
	chunks  chunkList
	// sha256 and checksum belong to the chunk [start, end). at is the offset of the next byte in content.
	sha256         hash.Hash
	checksum       []byte
	start, at, end int64
	// pending is in file order, and err follows it.
	pending    []*checkedPiece
	pendingMax int
	err        error
	// ready is the part of buffer that the caller has not read yet.
	buffer, ready []byte
	spare         [][]byte
}

// checkedPiece is a chunk, or a part of a long one. err is valid once hashed is closed.
type checkedPiece struct {
	bytes  []byte
	hashed chan struct{}
	err    error
}

func (p *checkedPiece) isHashed() bool {
	select {
	case <-p.hashed:
		return true
	default:
		return false
	}
}

func (c *Client) checked(ctx context.Context, manifest manifest, content io.Reader) *checkedReader {
	chunks := chunkList{ctx: ctx, calls: c.calls, manifest: manifest}
	return &checkedReader{content: content, chunks: chunks, pendingMax: min(2*runtime.GOMAXPROCS(0), hashedPiecesMax)}
}

func (r *checkedReader) Read(buffer []byte) (int, error) {
	if err := r.fill(); err != nil {
		return 0, err
	}
	count := copy(buffer, r.ready)
	r.ready = r.ready[count:]
	return count, nil
}

// WriteTo saves io.Copy one copy of every byte.
func (r *checkedReader) WriteTo(target io.Writer) (written int64, err error) {
	for err = r.fill(); err == nil; err = r.fill() {
		count, err := target.Write(r.ready)
		r.ready, written = r.ready[count:], written+int64(count)
		if err == nil && len(r.ready) > 0 {
			err = io.ErrShortWrite
		}
		if err != nil {
			return written, err
		}
	}
	if err == io.EOF {
		err = nil
	}
	return written, err
}

// fill either leaves bytes in ready, or returns an error.
func (r *checkedReader) fill() error {
	if len(r.ready) > 0 {
		return nil
	}
	if r.buffer != nil {
		r.spare, r.buffer = append(r.spare, r.buffer), nil
	}
	for r.err == nil && len(r.pending) < r.pendingMax && (len(r.pending) == 0 || !r.pending[0].isHashed()) {
		r.err = r.readPiece()
	}
	if len(r.pending) == 0 {
		return r.err
	}
	next := r.pending[0]
	if <-next.hashed; next.err != nil {
		return next.err
	}
	r.pending, r.buffer, r.ready = r.pending[1:], next.bytes, next.bytes
	return nil
}

// readPiece adds a piece to pending, and starts to hash it.
func (r *checkedReader) readPiece() error {
	var previous *checkedPiece
	if r.at == r.end {
		checksum, size, err := r.chunks.next()
		if err == io.EOF {
			return r.expectEnd()
		}
		if err != nil {
			return err
		}
		r.sha256, r.checksum, r.start, r.end = sha256.New(), checksum, r.at, r.at+size
	} else if len(r.pending) > 0 {
		previous = r.pending[len(r.pending)-1]
	}
	piece := &checkedPiece{bytes: r.takeBuffer(min(r.end-r.at, heldBackBytesMax)), hashed: make(chan struct{})}
	count, err := io.ReadFull(r.content, piece.bytes)
	r.at += int64(count)
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return errCorrupt("the download ended early, after %d bytes", r.at)
	}
	if err != nil {
		return err
	}
	r.pending = append(r.pending, piece)
	sum, checksum, start, at, end := r.sha256, r.checksum, r.start, r.at, r.end
	go func() {
		defer close(piece.hashed)
		if previous != nil {
			<-previous.hashed
		}
		sum.Write(piece.bytes)
		if at == end && !bytes.Equal(sum.Sum(nil), checksum) {
			piece.err = errCorrupt("bytes %d to %d of the file do not match their checksum", start, end-1)
		}
	}()
	return nil
}

func (r *checkedReader) takeBuffer(length int64) []byte {
	var buffer []byte
	if last := len(r.spare) - 1; last >= 0 {
		buffer, r.spare = r.spare[last], r.spare[:last]
	}
	if int64(cap(buffer)) < length {
		return make([]byte, length)
	}
	return buffer[:length]
}

// expectEnd returns io.EOF if the content ends here.
func (r *checkedReader) expectEnd() error {
	if _, err := io.ReadFull(r.content, make([]byte, 1)); err != nil {
		return err
	}
	return errCorrupt("the file has %d bytes, and the server sent more", r.at)
}
