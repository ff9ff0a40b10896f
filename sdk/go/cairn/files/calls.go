package files

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

// calls implements retries and failover. A call goes to the last server that worked. After a retryable failure it moves
// to the next server immediately. Once all have been tried, it waits with exponential backoff and jitter. A server that
// rejects new work has not started the call, so each other server is tried once.
type calls struct {
	config        Config
	addresses     []string
	authorization string
	http          *http.Client
	// secondHTTP is a separate connection pool for calls with servesDownload.
	secondHTTP *http.Client
	// preferred is the index of the server to try first.
	preferred        atomic.Int64
	hasReachedServer atomic.Bool
	isServerCurrent  atomic.Bool
}

func newCalls(config Config) (*calls, error) {
	if len(config.MasterAddr) == 0 {
		return nil, ErrInvalidParameter.withMessage("MasterAddr must contain at least one address")
	}
	c := &calls{config: config}
	for _, text := range config.MasterAddr {
		address, err := addressOf(text)
		if err != nil {
			return nil, err
		}
		c.addresses = append(c.addresses, address)
	}
	authorization, err := authorizationOf(config)
	if err != nil {
		return nil, err
	}
	c.authorization = authorization
	c.http, c.secondHTTP = newHTTPClient(config), newHTTPClient(config)
	return c, nil
}

func newHTTPClient(config Config) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			Proxy:               proxyFor,
			DialContext:         wideDialer(config.ConnectTimeout),
			TLSHandshakeTimeout: config.ConnectTimeout,
			TLSClientConfig:     config.TLS,
			MaxConnsPerHost:     config.MaxConnections,
			MaxIdleConnsPerHost: config.MaxConnections,
			IdleConnTimeout:     90 * time.Second,
			// Compression is requested explicitly, per download.
			DisableCompression: true,
			ReadBufferSize:     readBytes,
			WriteBufferSize:    readBytes,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// errNotSent is among the causes of a failure if there was no connection, as after a TLS handshake that timed out.
var errNotSent = errors.New("the call was not sent")

// call is one request, which may be sent several times.
type call struct {
	// work is added to the timeout.
	work   time.Duration
	method string
	path   string
	header http.Header
	// open returns the body from its start. It is nil if there is no body.
	open func() (io.Reader, error)
	// size is the body's length, or -1 for a stream, which can be sent only once.
	size int64
	// isInMemory marks a body that nothing changes, so the transport may read it after the call.
	isInMemory bool
	// isOnce marks a non-idempotent call, which is not retried if a server may have received it.
	isOnce bool
	// isSlow marks a call that the server may work on for long. It outlasts the timeout while the server is alive.
	isSlow bool
	// servesDownload marks a call that a download or a slow call depends on. Those can exhaust the first pool.
	servesDownload bool
	// isBridged marks a call of package cairn. Its body can be sent again even without a size, and its errors have names.
	isBridged bool
	// read, if set, consumes the response as part of the attempt. The body is then closed.
	read func(*http.Response) error
}

// do returns a response with a status below 300, or 304. The caller must close its body.
func (c *calls) do(ctx context.Context, call call) (*http.Response, error) {
	var response *http.Response
	err := c.retry(ctx, call, func() int64 { return 0 }, func(address string) (err error) {
		response, err = c.attempt(ctx, address, call)
		if err == nil && call.read != nil {
			err = call.read(response)
			response.Body.Close()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return response, nil
}

// retry tries each server once, then retries up to RetryCount times. More progress resets that count.
func (c *calls) retry(ctx context.Context, call call, progress func() int64, attempt func(address string) error) error {
	count := len(c.addresses)
	tried, excluded := map[int]bool{}, map[int]bool{}
	for failures, rounds := 1, 0; ; failures++ {
		at, before := c.firstExcept(tried), progress()
		err := attempt(c.addresses[at])
		if err == nil {
			c.hasReachedServer.Store(true)
			return nil
		}
		if progress() > before {
			failures, rounds = 1, 0
		}
		if ctx.Err() != nil {
			return err
		}
		wasRefused := errors.Is(err, ErrConnectionRefused)
		if !wasRefused {
			c.hasReachedServer.Store(true)
		}
		mayRetry := hasLostServer(err) && (wasRefused || errors.Is(err, errNotSent) || !call.isOnce) || isConflict(err) && !call.isOnce
		tried[at] = true
		if needsOtherServer(err) {
			excluded[at] = true
		}
		if excluded[at] || isUnstarted(err) {
			mayRetry = call.size >= 0 || call.isBridged
		}
		if hasLostServer(err) || excluded[at] {
			c.preferred.CompareAndSwap(int64(at), int64((at+1)%count))
		}
		if failures >= count+max(c.config.RetryCount, 0) || len(excluded) == count || !mayRetry {
			return err
		}
		if len(tried) < count {
			continue
		}
		// Fail fast if no server was ever reached: the addresses may be wrong.
		if !c.hasReachedServer.Load() {
			return err
		}
		tried = maps.Clone(excluded)
		if err := c.pause(ctx, rounds); err != nil {
			return err
		}
		rounds++
	}
}

func (c *calls) firstExcept(tried map[int]bool) int {
	at := int(c.preferred.Load())
	for tried[at] {
		at = (at + 1) % len(c.addresses)
	}
	return at
}

// data decodes the data field of a JSON response, and returns the response's header.
func (c *calls) data(ctx context.Context, call call, data any) (http.Header, error) {
	call.read = func(response *http.Response) error { return dataOf(response, data) }
	response, err := c.do(ctx, call)
	if err != nil {
		return nil, err
	}
	return response.Header, nil
}

func dataOf(response *http.Response, data any) error {
	text, err := textOf(response)
	if err != nil {
		return err
	}
	body := struct {
		Data any `json:"data"`
	}{data}
	if err := json.Unmarshal(text, &body); err != nil {
		return foreignError(response).causedBy(err)
	}
	return nil
}

// pause backs off exponentially in the number of earlier pauses. Jitter spreads out clients that failed together.
func (c *calls) pause(ctx context.Context, earlier int) error {
	longest := min(pauseMax, c.config.RetryInterval<<min(earlier, 10))
	select {
	case <-time.After(time.Duration(float64(longest) * (0.5 + rand.Float64()/2))):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *calls) attempt(ctx context.Context, address string, call call) (*http.Response, error) {
	// The sum overflows for the longest timeout.
	ctx, watch := newIdleTimer(ctx, max(c.config.Timeout, c.config.Timeout+call.work))
	if call.isSlow {
		probeCtx := ctx
		watch.isAlive = func() bool { return c.isAlive(probeCtx, address) }
	}
	var wasConnected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		wasConnected.Store(true)
		watch.sent()
	}})
	var sent *sentBody
	request, err := http.NewRequestWithContext(ctx, call.method, address+call.path, nil)
	if err != nil {
		watch.end()
		return nil, ErrInvalidParameter.withMessage("%v", err)
	}
	if call.header != nil {
		request.Header = call.header.Clone()
	}
	if c.authorization != "" {
		request.Header.Set("Authorization", c.authorization)
	}
	if call.open != nil {
		content, err := call.open()
		if err != nil {
			watch.end()
			return nil, err
		}
		sent = &sentBody{content: content, watch: watch, left: call.size}
		request.Body, request.ContentLength = sent, call.size
		if call.size == 0 {
			request.Body = http.NoBody
		} else if call.isInMemory && call.size <= shortBodyBytesMax {
			// The transport flushes the header first, unless it recognizes the body's type.
			request.Body = io.NopCloser(content)
		}
	}
	pool := c.http
	if call.servesDownload {
		pool = c.secondHTTP
	}
	response, err := pool.Do(request)
	if sent != nil {
		// The transport may still be reading the content that the next attempt needs.
		defer sent.Close()
	}
	if err != nil {
		defer watch.end()
		if sent != nil && sent.failure() != nil {
			return nil, sent.failure()
		}
		failed := failure(hostAndProxyOf(request), causeOf(ctx, err))
		if !wasConnected.Load() {
			failed = failed.causedBy(errors.Join(failed.cause, errNotSent))
		}
		return nil, failed
	}
	watch.responded()
	response.Body = &receivedBody{body: response.Body, ctx: ctx, watch: watch, host: hostAndProxyOf(request)}
	if response.StatusCode < 300 || response.StatusCode == http.StatusNotModified {
		return response, nil
	}
	return nil, refusal(response, call.isBridged)
}

// isAlive accepts any status, except that of a proxy whose server is gone.
func (c *calls) isAlive(ctx context.Context, address string) bool {
	response, err := c.attempt(ctx, address, call{method: http.MethodGet, path: "/livez", servesDownload: true})
	if err == nil {
		_, _ = textOf(response)
		return true
	}
	var refused *Error
	return errors.As(err, &refused) && refused.Status != 0 && refused.Status < http.StatusInternalServerError
}

// refusal decodes an error response.
func refusal(response *http.Response, mayBeNamed bool) error {
	text, err := textOf(response)
	reason := response.Header.Get("Cairn-Error-Reason")
	var named struct{ Code, Message string }
	if mayBeNamed && json.Unmarshal(text, &named) == nil && named.Code != "" {
		return namedError(cmp.Or(response.Header.Get("Cairn-Error"), named.Code), named.Message).withReason(reason)
	}
	var body struct {
		Code    int               `json:"code"`
		Name    string            `json:"error"`
		Message string            `json:"message"`
		Details map[string]string `json:"details"`
	}
	if err != nil || json.Unmarshal(text, &body) != nil || body.Code == 0 {
		return foreignError(response)
	}
	return &Error{
		Code: body.Code, Name: body.Name, Message: body.Message, Reason: reason,
		Status: response.StatusCode, Details: body.Details,
	}
}

func textOf(response *http.Response) ([]byte, error) {
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax+1))
	if err == nil && len(text) > responseBytesMax {
		return nil, ErrInternal.withMessage("the response exceeds %d bytes", responseBytesMax)
	}
	return text, err
}

// pathOf builds an API path from segments and a query, omitting empty values.
func pathOf(query url.Values, segments ...string) string {
	var path strings.Builder
	path.WriteString("/api/v1")
	for _, segment := range segments {
		path.WriteString("/" + url.PathEscape(segment))
	}
	for name, values := range query {
		if values[0] == "" {
			query.Del(name)
		}
	}
	if len(query) == 0 {
		return path.String()
	}
	return path.String() + "?" + query.Encode()
}

// withJSON adds a body to a call.
func (c call) withJSON(value any) call {
	text, err := json.Marshal(value)
	if err != nil {
		// Unreachable: only this package's own values are encoded.
		panic(err)
	}
	c.header = http.Header{"Content-Type": {"application/json"}}
	return c.withBytes(text)
}

func (c call) withBytes(body []byte) call {
	c.open = func() (io.Reader, error) { return bytes.NewReader(body), nil }
	c.size, c.isInMemory = int64(len(body)), true
	return c
}
