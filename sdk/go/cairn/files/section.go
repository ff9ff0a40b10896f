package files

import (
	"bytes"
	"compress/gzip"
	"errors"
	"hash/crc32"
	"io"
	"sync/atomic"
)

// section is a range of seekable content, which can be reread from any offset.
type section struct {
	content io.ReadSeeker
	// begin is the section's offset in the content.
	begin, size int64
}

func sectionOf(content []byte) section {
	return section{content: bytes.NewReader(content), size: int64(len(content))}
}

// restOf returns the section from the current position to the end. It fails if seeking does not give the size, as
// for pipes, and for devices and /proc files, which appear empty.
func restOf(content io.ReadSeeker) (section, error) {
	begin, err := content.Seek(0, io.SeekCurrent)
	if err != nil {
		return section{}, err
	}
	end, err := content.Seek(0, io.SeekEnd)
	if err != nil {
		return section{}, err
	}
	beyondEnd := io.EOF
	if end <= begin {
		_, beyondEnd = io.ReadFull(content, make([]byte, 1))
	}
	if _, err = content.Seek(begin, io.SeekStart); err == nil && beyondEnd != io.EOF {
		err = ErrInvalidParameter.withMessage("the content does not report its size")
	}
	return section{content: content, begin: begin, size: max(0, end-begin)}, err
}

// open returns a reader for [start, end). Only the most recently opened reader may be used.
func (s section) open(start, end int64) (io.Reader, error) {
	if _, err := s.content.Seek(s.begin+start, io.SeekStart); err != nil {
		return nil, err
	}
	return &exactReader{content: s.content, left: end - start}, nil
}

// errTruncated is the cause of the failure of an exactReader.
var errTruncated = errors.New("the content was truncated")

// exactReader fails if the content is shorter than expected.
type exactReader struct {
	content io.Reader
	left    int64
}

func (r *exactReader) Read(buffer []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	count, err := r.content.Read(buffer[:min(int64(len(buffer)), r.left)])
	r.left -= int64(count)
	if err == io.EOF && r.left > 0 {
		err = ErrInvalidParameter.withMessage("the content ended %d bytes early", r.left).causedBy(errTruncated)
	}
	return count, err
}

// sentRange keeps the length and the CRC-32 of what is written to it. The HTTP transport writes in a goroutine of its own.
type sentRange struct {
	// start is the file offset of the first byte.
	start    int64
	count    atomic.Int64
	checksum atomic.Uint32
}

func (r *sentRange) Write(bytes []byte) (int, error) {
	r.checksum.Store(crc32.Update(r.checksum.Load(), crc32.IEEETable, bytes))
	r.count.Add(int64(len(bytes)))
	return len(bytes), nil
}

// compressed returns the gzip encoding, or nil if that is not smaller.
func compressed(content []byte) []byte {
	if len(content) < compressBytesMin {
		return nil
	}
	var shorter bytes.Buffer
	writer, _ := gzip.NewWriterLevel(&shorter, gzip.BestSpeed)
	// Writes to a bytes.Buffer cannot fail.
	_, _ = writer.Write(content)
	_ = writer.Close()
	if shorter.Len() >= len(content) {
		return nil
	}
	return shorter.Bytes()
}
