package files

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"
)

// errIdle is the cancellation cause of a request that timed out.
var errIdle = errors.New("idle timeout")

// idleTimer cancels a request whose connection makes no progress for too long. It is stopped while the request waits
// for the calling program.
type idleTimer struct {
	limit  time.Duration
	timer  *time.Timer
	cancel context.CancelCauseFunc
	// isAlive is the liveness probe of a slow call. It must be set before the timer first runs.
	isAlive func() bool

	mutex       sync.Mutex
	hasResponse bool
	probes      int
	// events counts the restarts and stops of the timer before the response.
	events int
}

func newIdleTimer(ctx context.Context, limit time.Duration) (context.Context, *idleTimer) {
	ctx, cancel := context.WithCancelCause(ctx)
	watch := &idleTimer{limit: limit, cancel: cancel}
	watch.timer = time.AfterFunc(limit, watch.expire)
	// Time spent waiting for a pooled connection does not count.
	watch.timer.Stop()
	return ctx, watch
}

// expire cancels the request, unless its server passes a probe, or the request moves on during the probe.
func (s *idleTimer) expire() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.isAlive == nil || s.hasResponse || s.probes == livenessProbesMax {
		s.cancel(errIdle)
		return
	}
	s.probes++
	before := s.events
	s.mutex.Unlock()
	isAlive := s.isAlive()
	s.mutex.Lock()
	if s.events != before {
		return
	}
	if isAlive {
		s.timer.Reset(s.limit)
	} else {
		s.cancel(errIdle)
	}
}

// pause stops the timer while the request waits for its content.
func (s *idleTimer) pause() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.events++
	s.timer.Stop()
}

// sent restarts the timer, unless the response has already started.
func (s *idleTimer) sent() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.events++
	if !s.hasResponse {
		s.timer.Reset(s.limit)
	}
}

func (s *idleTimer) responded() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.events++
	s.hasResponse = true
	s.timer.Stop()
}

func (s *idleTimer) end() {
	s.timer.Stop()
	s.cancel(context.Canceled)
}

// causeOf returns the cause of the request's cancellation, or else err.
func causeOf(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// sentBody is a request body. The transport may keep reading after the request has ended, so Close blocks further
// access to the content.
type sentBody struct {
	content io.Reader
	watch   *idleTimer

	mutex    sync.Mutex
	isClosed bool
	// left counts the unread bytes. It is negative for a stream.
	left int64
	err  error
}

func (b *sentBody) Read(buffer []byte) (int, error) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	// The transport reads once more after the last byte, possibly during the response. An error would abort the response.
	if b.isClosed && b.left == 0 {
		return 0, io.EOF
	}
	if b.isClosed {
		return 0, io.ErrClosedPipe
	}
	b.watch.pause()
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

// failure returns the error from reading the content, if any.
func (b *sentBody) failure() error {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return b.err
}

// receivedBody is a response body that applies the idle timeout and converts errors to *Error.
type receivedBody struct {
	body  io.ReadCloser
	ctx   context.Context
	watch *idleTimer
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
