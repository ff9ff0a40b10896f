package client

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"
)

// errSilent is why a request was given up.
var errSilent = errors.New("nothing has moved for too long")

// silence ends a request when its connection moves no byte for too long. It does not count while the program itself is
// what everybody waits for.
type silence struct {
	limit  time.Duration
	timer  *time.Timer
	cancel context.CancelCauseFunc

	mutex      sync.Mutex
	isAnswered bool
}

func watchSilence(ctx context.Context, limit time.Duration) (context.Context, *silence) {
	ctx, cancel := context.WithCancelCause(ctx)
	watch := &silence{limit: limit, cancel: cancel}
	watch.timer = time.AfterFunc(limit, func() { cancel(errSilent) })
	// Until there is a connection, others may need it.
	watch.timer.Stop()
	return ctx, watch
}

// sent tells that the server has its turn, unless it has answered already.
func (s *silence) sent() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if !s.isAnswered {
		s.timer.Reset(s.limit)
	}
}

func (s *silence) answered() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.isAnswered = true
	s.timer.Stop()
}

func (s *silence) end() {
	s.timer.Stop()
	s.cancel(context.Canceled)
}

// causeOf is why a request was given up, or else its error.
func causeOf(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// sentBody is read by the transport, which may go on with that after the request has ended. Once it is closed, nobody
// reads the content any more.
type sentBody struct {
	content io.Reader
	watch   *silence

	mutex    sync.Mutex
	isClosed bool
	// left counts the bytes that were not read yet, and is negative for a stream.
	left int64
	err  error
}

func (b *sentBody) Read(buffer []byte) (int, error) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	// The transport reads once more after the last byte, perhaps after the response has begun. An error would end that.
	if b.isClosed && b.left == 0 {
		return 0, io.EOF
	}
	if b.isClosed {
		return 0, io.ErrClosedPipe
	}
	b.watch.timer.Stop()
	count, err := b.content.Read(buffer)
	b.left -= int64(count)
	b.watch.sent()
	if err != nil && err != io.EOF {
		b.err = err
	}
	return count, err
}

func (b *sentBody) Close() error {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.isClosed = true
	return nil
}

// failure is the error of the content itself, if it had one.
func (b *sentBody) failure() error {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return b.err
}

// receivedBody reports all its errors as ours.
type receivedBody struct {
	body  io.ReadCloser
	ctx   context.Context
	watch *silence
	host  string
}

func (b *receivedBody) Read(buffer []byte) (int, error) {
	b.watch.timer.Reset(b.watch.limit)
	count, err := b.body.Read(buffer)
	b.watch.timer.Stop()
	if err != nil && err != io.EOF {
		err = failure(b.host, causeOf(b.ctx, err))
	}
	return count, err
}

func (b *receivedBody) Close() error {
	err := b.body.Close()
	b.watch.end()
	return err
}
