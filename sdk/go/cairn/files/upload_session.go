package files

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"math/bits"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
)

// UploadSession is an upload that this or another process can resume: the server keeps the received bytes and reports
// the offset. Its methods use the context that it was created with. It is not safe for concurrent use.
type UploadSession struct {
	UploadID string
	FileName string
	FileSize int64
	// UploadedSize is the number of durable bytes, which is the offset of the next chunk.
	UploadedSize int64

	ctx         context.Context
	calls       *calls
	compression bool
	state       sessionState
	// sender is a unique id that the server records, so that a session can recognize its own writes and never appends
	// after another sender's.
	sender string
	// owner, if set, is the sender for which alone the server is to complete or abort the session.
	owner string
	// acceptedBytes is the largest part that has arrived, and partLimit the largest that a proxy may take.
	acceptedBytes, partLimit int64
	// confirmedBytes is how many bytes the server is known to have received as they were read.
	confirmedBytes int64
	// sent has what each attempt has read. The server may have kept the beginning of one that failed.
	sent []*sentRange
}

type sessionState struct {
	UploadID     string  `json:"upload_id"`
	FileName     string  `json:"file_name"`
	FileSize     int64   `json:"file_size"`
	UploadedSize int64   `json:"uploaded_size"`
	ChunkSize    int64   `json:"chunk_size"`
	IfExists     string  `json:"if_exists"`
	Sender       *string `json:"sender"`
	ContentType  string  `json:"content_type"`
	// NamesChunks means that a delta has named stored chunks, which a resumed upload looks up again.
	NamesChunks bool `json:"names_chunks"`
	// PartCRC32 is in the response to a part.
	PartCRC32 uint32 `json:"part_crc32"`
}

// UploadSessionOptions describe the file to upload. ChunkSize limits the size of one request; 0 means no limit.
type UploadSessionOptions struct {
	FileName    string
	FileSize    int64
	ChunkSize   int64
	ContentType string
	// IfExists is IfExistsVersion by default.
	IfExists string
}

// Policies for an existing name: add a version, or fail with ErrFileAlreadyExists.
const (
	IfExistsVersion = "version"
	IfExistsFail    = "fail"
)

// CreateUploadSession starts a resumable upload.
func (c *Client) CreateUploadSession(ctx context.Context, options UploadSessionOptions) (*UploadSession, error) {
	return c.createSession(ctx, options, nil)
}

// createOwnSession starts a session that it completes or aborts only while no other sender has written.
func (c *Client) createOwnSession(
	ctx context.Context, options UploadSessionOptions, source *UploadSession,
) (*UploadSession, error) {
	session, err := c.createSession(ctx, options, source)
	if err == nil {
		session.owner = session.sender
	}
	return session, err
}

// createSession starts a session. It begins with the bytes of source, unless that is nil or has changed.
func (c *Client) createSession(
	ctx context.Context, options UploadSessionOptions, source *UploadSession,
) (*UploadSession, error) {
	if err := checkFileName(options.FileName); err != nil {
		return nil, err
	}
	sender := rand.Text()
	request := map[string]any{"file_name": options.FileName, "file_size": options.FileSize, "sender": sender}
	if options.ChunkSize != 0 {
		request["chunk_size"] = options.ChunkSize
	}
	if options.ContentType != "" {
		request["content_type"] = options.ContentType
	}
	if options.IfExists != "" {
		request["if_exists"] = options.IfExists
	}
	if source != nil {
		request["copy_of"] = map[string]any{
			"upload_id": source.UploadID, "uploaded_size": source.UploadedSize, "sender": source.state.Sender,
		}
	}
	// A retry may leave an unused session behind, which expires.
	create := call{method: http.MethodPost, path: pathOf(nil, "uploads")}.withJSON(request)
	var state sessionState
	if _, err := c.calls.data(ctx, create, &state); err != nil {
		return nil, err
	}
	return c.session(ctx, state, sender), nil
}

// ListUploadSessions returns the incomplete uploads, including those of other processes.
func (c *Client) ListUploadSessions(ctx context.Context) ([]*UploadSession, error) {
	return c.listSessions(ctx, "")
}

// listSessions asks only for the sessions of fileName, unless that is empty.
func (c *Client) listSessions(ctx context.Context, fileName string) ([]*UploadSession, error) {
	var sessions []*UploadSession
	for number := 1; ; number++ {
		var found struct {
			Total    int            `json:"total"`
			PageSize int            `json:"page_size"`
			Uploads  []sessionState `json:"uploads"`
		}
		query := page(number, listPage)
		if fileName != "" {
			query.Set("file_name", fileName)
		}
		request := call{method: http.MethodGet, path: pathOf(query, "uploads")}
		if _, err := c.calls.data(ctx, request, &found); err != nil {
			return nil, err
		}
		for _, state := range found.Uploads {
			sessions = append(sessions, c.session(ctx, state, rand.Text()))
		}
		if number*found.PageSize >= found.Total {
			return sessions, nil
		}
	}
}

func (c *Client) session(ctx context.Context, state sessionState, sender string) *UploadSession {
	session := &UploadSession{ctx: ctx, calls: c.calls, compression: c.compression, sender: sender, partLimit: partBytesMax}
	session.learn(state)
	return session
}

func (s *UploadSession) learn(state sessionState) {
	s.state = state
	s.UploadID, s.FileName, s.FileSize = state.UploadID, state.FileName, state.FileSize
	s.UploadedSize = state.UploadedSize
}

// UploadChunk appends bytes of any length. It fails with ErrNetwork if another sender has written in the meantime.
func (s *UploadSession) UploadChunk(chunk []byte) error {
	return s.send(sectionOf(chunk), s.UploadedSize)
}

// UploadRest uploads the remaining bytes. content must be positioned at UploadedSize. Seekable content is sent without
// buffering; other streams are buffered a few megabytes at a time.
func (s *UploadSession) UploadRest(content io.Reader) error {
	if err := checkContent(content); err != nil {
		return err
	}
	if file, canSeek := content.(io.ReadSeeker); canSeek && !s.compression {
		if rest, err := restOf(file); err == nil {
			return s.send(rest, s.UploadedSize)
		}
	}
	buffer := make([]byte, partBytes)
	for {
		count, err := io.ReadFull(content, buffer)
		if err != nil && err != io.EOF && err != io.ErrUnexpectedEOF {
			return err
		}
		if sendErr := s.UploadChunk(buffer[:count]); sendErr != nil || err != nil {
			return sendErr
		}
	}
}

// Refresh fetches the session's state from the server.
func (s *UploadSession) Refresh() error {
	var state sessionState
	if _, err := s.calls.data(s.ctx, call{method: http.MethodGet, path: s.path()}, &state); err != nil {
		return err
	}
	s.learn(state)
	return nil
}

// Complete creates the file and returns its id. It fails with ErrInvalidParameter if bytes are missing.
func (s *UploadSession) Complete() (string, error) { return s.complete(nil) }

// CompleteIfMatch is Complete with the condition of UploadOptions.IfMatch.
func (s *UploadSession) CompleteIfMatch(ifMatch string) (string, error) {
	condition, err := s.calls.condition(s.ctx, ifMatch)
	if err != nil {
		return "", err
	}
	return s.complete(condition)
}

func (s *UploadSession) complete(condition http.Header) (string, error) {
	var stored FileEntry
	path := pathOf(url.Values{"sender": {s.owner}}, "uploads", s.UploadID, "complete")
	_, err := s.calls.data(s.ctx, call{method: http.MethodPost, path: path, header: condition}, &stored)
	return stored.FileID, err
}

// Abort cancels the upload.
func (s *UploadSession) Abort() error {
	path := pathOf(url.Values{"sender": {s.owner}}, "uploads", s.UploadID)
	_, err := s.calls.data(s.ctx, call{method: http.MethodDelete, path: path}, nil)
	return err
}

// IsBeginningOf reports whether the uploaded bytes are a prefix of content, from its current position, by comparing
// checksums. It returns false if another sender is active. The position of content is restored afterwards.
func (s *UploadSession) IsBeginningOf(content io.ReadSeeker) (bool, error) {
	whole, err := restOf(content)
	if err != nil {
		return false, err
	}
	isBeginning, err := s.isBeginningOf(whole)
	if _, seekErr := content.Seek(whole.begin, io.SeekStart); err == nil {
		err = seekErr
	}
	return isBeginning, err
}

func (s *UploadSession) isBeginningOf(whole section) (bool, error) {
	before := s.state
	if before.Sender == nil || whole.size < before.UploadedSize {
		return false, nil
	}
	size, matches, err := s.compare(whole)
	if !matches {
		return false, err
	}
	if err := s.Refresh(); err != nil {
		return false, err
	}
	isSame := s.state.Sender != nil && *s.state.Sender == *before.Sender && s.UploadedSize == before.UploadedSize
	return isSame && size == s.UploadedSize, nil
}

// verify aborts the upload if the server has received other bytes than these.
func (s *UploadSession) verify(whole section) error {
	_, matches, err := s.compare(whole)
	// The checksums need the right to read. The server may hide the session from a caller without it.
	if errors.Is(err, ErrPermissionDenied) || errors.Is(err, ErrFileNotFound) {
		matches, err = s.equalsSent(whole)
	}
	if matches || err != nil {
		return err
	}
	return s.abortAsChanged()
}

func (s *UploadSession) equalsSent(whole section) (bool, error) {
	for _, sent := range s.sent {
		content, err := whole.open(sent.start, sent.start+sent.count.Load())
		if err != nil {
			return false, err
		}
		var again sentRange
		if _, err := io.Copy(&again, content); err != nil || again.checksum.Load() != sent.checksum.Load() {
			return false, err
		}
	}
	return true, nil
}

func (s *UploadSession) abortAsChanged() error {
	_ = s.Abort()
	mismatch := ErrInvalidParameter.withMessage("the content changed during the upload, or was damaged on its way")
	mismatch.Details = map[string]string{"code": "digest_mismatch"}
	return mismatch
}

// compare returns the size of the uploaded chunks, if the content begins with them.
func (s *UploadSession) compare(whole section) (size int64, matches bool, err error) {
	for number := 1; ; number++ {
		var found struct {
			Total    int `json:"total"`
			PageSize int `json:"page_size"`
			Chunks   []struct {
				Size     int64  `json:"size"`
				Checksum string `json:"checksum"`
			} `json:"chunks"`
		}
		request := call{method: http.MethodGet, path: s.path("chunks") + "?page=" + strconv.Itoa(number)}
		if _, err := s.calls.data(s.ctx, request, &found); err != nil {
			return 0, false, err
		}
		for _, chunk := range found.Chunks {
			end := size + chunk.Size
			if end > s.UploadedSize {
				return 0, false, nil
			}
			if sum, err := checksum(whole, size, end); err != nil || sum != chunk.Checksum {
				return 0, false, err
			}
			size = end
		}
		if number*found.PageSize >= found.Total {
			return size, true, nil
		}
	}
}

func checksum(whole section, start, end int64) (string, error) {
	content, err := whole.open(start, end)
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	_, err = io.Copy(sum, content)
	return "sha256:" + hex.EncodeToString(sum.Sum(nil)), err
}

// send uploads the unsent bytes of a section that starts at file offset first.
func (s *UploadSession) send(part section, first int64) error {
	end := first + part.size
	wantedBytes := int64(partBytes)
	for stalls := 0; s.UploadedSize < end; {
		at := s.UploadedSize
		size := min(end-at, wantedBytes, s.partLimit)
		if s.state.ChunkSize != 0 {
			size = min(size, s.state.ChunkSize)
		}
		begun := time.Now()
		err := s.put(part, at-first, at-first+size)
		if err == nil {
			if time.Since(begun) < fastPartTime {
				wantedBytes = max(wantedBytes, 2*size)
			}
			s.acceptedBytes, stalls = max(s.acceptedBytes, size), 0
			continue
		}
		if isTooLarge(err) && size > refusedPartBytesMin {
			s.partLimit = 1 << (bits.Len64(uint64(size-1)) - 1)
			continue
		}
		if isTooLarge(err) && s.owner != "" {
			_ = s.Abort()
		}
		if !hasLostServer(err) && !isConflict(err) || s.ctx.Err() != nil {
			return err
		}
		if err := s.catchUp(err, first, end); err != nil {
			return err
		}
		if s.UploadedSize > at {
			stalls = 0
			continue
		}
		stalls++
		if stalls > stallsMax {
			return err
		}
		// A proxy may close the connection before its 413 is read.
		if stalls > 1 && wasInterrupted(err) {
			s.partLimit = min(s.partLimit, max(s.acceptedBytes, proxiedPartBytes))
		}
		if err := s.calls.pause(s.ctx, stalls-1); err != nil {
			return err
		}
	}
	return nil
}

// sendDelta continues after a broken connection. Unless it reports true, the session keeps what has arrived.
func (s *UploadSession) sendDelta(delta *bridge.Delta) (isSent bool, err error) {
	// The failures since the last progress, and the broken connections among them.
	for stalls, breaks := 0, 0; s.UploadedSize < s.FileSize && stalls <= stallsMax && breaks < deltaBreaksMax; {
		part := bridge.Part{UploadID: s.UploadID, Sender: s.sender, Offset: s.UploadedSize}
		if s.state.Sender != nil {
			part.After = *s.state.Sender
		}
		// No checksum confirms the bytes of a delta one by one.
		s.confirmedBytes = 0
		failure := delta.Append(part)
		if failure == nil {
			s.state.Sender, s.UploadedSize = &s.sender, s.FileSize
			return true, nil
		}
		if s.ctx.Err() != nil {
			return false, failure
		}
		if !hasLostServer(failure) && !isConflict(failure) {
			if err := delta.Check(); err != nil {
				_ = s.Abort()
				return false, err
			}
			return false, s.catchUp(failure, 0, s.FileSize)
		}
		// The server may still be saving what has arrived.
		if err := s.calls.pause(s.ctx, stalls); err != nil {
			return false, err
		}
		if err := s.catchUp(failure, 0, s.FileSize); err != nil {
			return false, err
		}
		if stalls++; hasLostServer(failure) {
			breaks++
		}
		if s.UploadedSize > part.Offset {
			stalls, breaks = 0, 0
		}
	}
	return false, nil
}

// catchUp fetches the state, because a part without a response may still have been applied, fully or partly.
func (s *UploadSession) catchUp(failure error, first, end int64) error {
	before, at := s.state.Sender, s.UploadedSize
	if err := s.Refresh(); err != nil {
		return err
	}
	if !s.isOnlySender(before, at) || s.UploadedSize < first || s.UploadedSize > end {
		return errChanged("another sender has changed the upload").causedBy(failure)
	}
	return nil
}

// isOnlySender reports whether no other sender has written since the upload was at offset at with last sender before.
func (s *UploadSession) isOnlySender(before *string, at int64) bool {
	now := s.state.Sender
	if now == nil {
		return before == nil && s.UploadedSize <= at
	}
	return *now == s.sender || before != nil && *now == *before && s.UploadedSize <= at
}

func (s *UploadSession) put(part section, start, end int64) error {
	query := url.Values{"offset": {strconv.FormatInt(s.UploadedSize, 10)}, "sender": {s.sender}}
	if s.state.Sender != nil {
		query.Set("after", *s.state.Sender)
	}
	var sent *sentRange
	open := func() (io.Reader, error) {
		content, err := part.open(start, end)
		sent = &sentRange{start: s.UploadedSize}
		s.sent = append(s.sent, sent)
		return io.TeeReader(content, sent), err
	}
	put := call{
		method: http.MethodPut,
		path:   pathOf(query, "uploads", s.UploadID),
		header: http.Header{"Content-Type": {"application/octet-stream"}},
		open:   open,
		size:   end - start,
		// A retry must first fetch the server's offset.
		isOnce: true,
	}
	if s.compression {
		content, err := open()
		if err != nil {
			return err
		}
		plain, err := io.ReadAll(content)
		if err != nil {
			return err
		}
		if shorter := compressed(plain); shorter != nil {
			put = put.withBytes(shorter)
			put.header.Set("Content-Encoding", "gzip")
		}
	}
	var state sessionState
	if _, err := s.calls.data(s.ctx, put, &state); err != nil {
		return err
	}
	if s.confirmedBytes == s.UploadedSize && state.PartCRC32 == sent.checksum.Load() {
		s.confirmedBytes = state.UploadedSize
	} else {
		s.confirmedBytes = 0
	}
	// The server's own checksum also shows damage on the way.
	sent.checksum.Store(state.PartCRC32)
	s.learn(state)
	return nil
}

func (s *UploadSession) path(more ...string) string {
	return pathOf(nil, append([]string{"uploads", s.UploadID}, more...)...)
}
