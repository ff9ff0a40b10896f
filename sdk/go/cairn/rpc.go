// The Connect protocol over the client's HTTP/1.1 connections. The schemas in proto/ define the field numbers.

package cairn

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// A message of a stream has a prefix of one byte of flags and four of length.
const (
	prefixBytes    = 5
	flagCompressed = 1
	flagEnd        = 2
)

var encoder = sync.OnceValue(func() *zstd.Encoder {
	// Only invalid options cause an error.
	encoder, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest))
	return encoder
})

func (s *Store) compress(message []byte) (body []byte, isCompressed bool) {
	if s.caller.Compression {
		if shorter := encoder().EncodeAll(message, nil); len(shorter) < len(message) {
			return shorter, true
		}
	}
	return message, false
}

func rpcCall(method, contentType string) bridge.Call {
	header := http.Header{"Content-Type": {contentType}, "Connect-Protocol-Version": {"1"}, "Accept-Encoding": {"identity"}}
	return bridge.Call{Method: http.MethodPost, Path: "/" + method, Header: header}
}

func checkType(response *http.Response, want string) error {
	if response.Header.Get("Content-Type") == want {
		return nil
	}
	return bridge.NamedError("internal", "the response is not from a Cairn server: is the address correct?")
}

func parseResponse(message []byte) (wire.Fields, error) {
	fields, err := wire.Parse(message)
	if err != nil || len(message) > messageBytesMax {
		return nil, corrupt("a response is malformed or too large")
	}
	return fields, nil
}

func (s *Store) unary(ctx context.Context, method string, request wire.Message) (response wire.Fields, err error) {
	err = s.unaryWith(ctx, method, request, func(fields wire.Fields, _ string) error {
		response = fields
		return nil
	})
	return response, err
}

// unaryWith passes the response and its server's URL to receive, whose errors are retried like those of the call.
func (s *Store) unaryWith(
	ctx context.Context, method string, request wire.Message, receive func(wire.Fields, string) error,
) error {
	call := rpcCall(method, "application/proto")
	body, isCompressed := s.compress(request)
	if isCompressed {
		call.Header.Set("Content-Encoding", "zstd")
	}
	call.Size = int64(len(body))
	call.Open = func() (io.Reader, error) { return bytes.NewReader(body), nil }
	call.Read = func(response *http.Response) error {
		if err := checkType(response, "application/proto"); err != nil {
			return err
		}
		message, err := io.ReadAll(io.LimitReader(response.Body, messageBytesMax+1))
		if err != nil {
			return err
		}
		fields, err := parseResponse(message)
		if err != nil {
			return err
		}
		return receive(fields, strings.TrimSuffix(response.Request.URL.String(), call.Path))
	}
	return s.caller.Do(ctx, call)
}

// requests are the messages of a stream: first, and then count more, which each attempt builds again.
type requests struct {
	first wire.Message
	count int
	build func(index int) (wire.Message, error)
	// work is how long the server may need for them.
	work time.Duration
	// isOnce forbids a second attempt.
	isOnce bool
}

func (s *Store) streamCall(method string, sent requests, receive func(wire.Fields)) bridge.Call {
	call := rpcCall(method, "application/connect+proto")
	call.Work, call.IsOnce = sent.work, sent.isOnce
	call.Header.Set("Connect-Accept-Encoding", "identity")
	if s.caller.Compression {
		call.Header.Set("Connect-Content-Encoding", "zstd")
	}
	first := s.frame(sent.first)
	if call.Size = -1; sent.count == 0 {
		call.Size = int64(len(first))
	}
	call.Open = func() (io.Reader, error) { return &requestReader{store: s, requests: sent, unread: first}, nil }
	call.Read = func(response *http.Response) error {
		if err := checkType(response, "application/connect+proto"); err != nil {
			return err
		}
		return cutShort(readStream(response.Body, receive))
	}
	return call
}

// streamResult calls a method whose last response has a result in the given field.
func (s *Store) streamResult(
	ctx context.Context, method string, result wire.Number, sent requests,
) (wire.Fields, error) {
	var last wire.Fields
	err := s.caller.Do(ctx, s.streamCall(method, sent, func(response wire.Fields) { last = response }))
	if err == nil && !last.Has(result) {
		err = corrupt("the response of %s has no result", method)
	}
	return last.Message(result), err
}

func (s *Store) frame(message []byte) []byte {
	body, isCompressed := s.compress(message)
	prefix := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(body)))
	if isCompressed {
		prefix[0] = flagCompressed
	}
	return append(prefix, body...)
}

type requestReader struct {
	requests
	store  *Store
	next   int
	unread []byte
}

func (r *requestReader) Read(buffer []byte) (int, error) {
	if len(r.unread) == 0 {
		if r.next == r.count {
			return 0, io.EOF
		}
		message, err := r.build(r.next)
		if err != nil {
			return 0, err
		}
		r.unread = r.store.frame(message)
		r.next++
	}
	count := copy(buffer, r.unread)
	r.unread = r.unread[count:]
	return count, nil
}

func readStream(body io.Reader, receive func(wire.Fields)) error {
	for {
		var prefix [prefixBytes]byte
		if _, err := io.ReadFull(body, prefix[:]); err != nil {
			return err
		}
		size := binary.BigEndian.Uint32(prefix[1:])
		if size > messageBytesMax || prefix[0]&flagCompressed != 0 {
			return corrupt("a response is malformed or too large")
		}
		message := make([]byte, size)
		if _, err := io.ReadFull(body, message); err != nil {
			return err
		}
		if prefix[0]&flagEnd != 0 {
			reachEnd(body)
			return streamError(message)
		}
		fields, err := parseResponse(message)
		if err != nil {
			return err
		}
		receive(fields)
	}
}

func streamError(message []byte) error {
	var end struct {
		Error    *struct{ Code, Message string }
		Metadata map[string][]string
	}
	if json.Unmarshal(message, &end) != nil {
		return corrupt("the end of a response is malformed")
	}
	if end.Error == nil {
		return nil
	}
	if exact := end.Metadata["cairn-error"]; len(exact) > 0 {
		end.Error.Code = exact[0]
	}
	if reason := end.Metadata["cairn-error-reason"]; len(reason) > 0 {
		return errorWithReason(end.Error.Code, end.Error.Message, reason[0])
	}
	return bridge.NamedError(end.Error.Code, end.Error.Message)
}

// reachEnd reads the end of a consumed body, so that its connection can be reused.
func reachEnd(body io.Reader) { _, _ = body.Read(make([]byte, 1)) }

// cutShort turns the early end of a response into an error that is retried.
func cutShort(err error) error {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return bridge.NamedError("unavailable", "the response ended early")
	}
	return err
}

// statusNames is indexed by gRPC status number.
var statusNames = map[int64]string{
	3: "invalid_argument", 4: "timeout", 5: "not_found", 7: "permission_denied", 8: "no_space",
	9: "failed_precondition", 10: "conflict", 14: "unavailable", 15: "corrupt", 16: "unauthenticated",
}

// itemError decodes an ItemStatus.
func itemError(status wire.Fields) error {
	if status.Int(pb.ItemStatusCode) == 0 {
		return nil
	}
	return bridge.NamedError(cmp.Or(statusNames[status.Int(pb.ItemStatusCode)], "internal"), status.Text(pb.ItemStatusMessage))
}
