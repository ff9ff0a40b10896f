package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"time"
)

// calls outlive the failures of servers. A call goes to the server that answered last. If it fails on its way and may be
// made again, the next server is asked at once; when all have been asked, there is a pause first, which doubles. A server
// that takes nothing new has not begun with the call, and so the others are asked, each once.
type calls struct {
	config        Config
	addresses     []string
	authorization string
	http          *http.Client
	// secondHTTP has connections of its own, for calls with servesDownload.
	secondHTTP *http.Client
	// preferred is the index of the server that is asked first.
	preferred atomic.Int64
	hasMetOne atomic.Bool
}

func newCalls(config Config) (*calls, error) {
	if len(config.MasterAddr) == 0 {
		return nil, ErrInvalidParameter.saying("a client needs an address in MasterAddr")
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
			Proxy:               http.ProxyFromEnvironment,
			DialContext:         wideDialer(config.ConnectTimeout),
			TLSHandshakeTimeout: config.ConnectTimeout,
			TLSClientConfig:     config.TLS,
			MaxConnsPerHost:     config.MaxConnections,
			MaxIdleConnsPerHost: config.MaxConnections,
			IdleConnTimeout:     90 * time.Second,
			// Compressed answers are asked for by name.
			DisableCompression: true,
			ReadBufferSize:     readBytes,
			WriteBufferSize:    readBytes,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// call is one request, which may be sent several times.
type call struct {
	method string
	path   string
	header http.Header
	// open begins the body anew; nil for none.
	open func() (io.Reader, error)
	// size is the body's, or -1 for a stream, which can be sent only once.
	size int64
	// isOnce forbids to repeat a call that a server may have seen.
	isOnce bool
	// servesDownload marks a call that a download waits for. Downloads may hold all connections of the first pool.
	servesDownload bool
}

// do asks each server once, and then RetryCount times again. It returns an answer with a status below 300, or 304, whose
// body the caller must close.
func (c *calls) do(ctx context.Context, call call) (*http.Response, error) {
	count := len(c.addresses)
	asked, useless := map[int]bool{}, map[int]bool{}
	for failures, rounds := 1, 0; ; failures++ {
		at := c.firstBut(asked)
		response, err := c.attempt(ctx, c.addresses[at], call)
		if err == nil {
			c.hasMetOne.Store(true)
			return response, nil
		}
		if ctx.Err() != nil {
			return nil, err
		}
		wasRefused := errors.Is(err, ErrConnectionRefused)
		if !wasRefused {
			c.hasMetOne.Store(true)
		}
		mayRepeat := hasLostServer(err) && (wasRefused || !call.isOnce) || isConflict(err) && !call.isOnce
		asked[at] = true
		if isForOthers(err) {
			useless[at] = true
			mayRepeat = call.size >= 0
		}
		if hasLostServer(err) || useless[at] {
			c.preferred.CompareAndSwap(int64(at), int64((at+1)%count))
		}
		if failures >= count+max(c.config.RetryCount, 0) || len(useless) == count || !mayRepeat {
			return nil, err
		}
		if len(asked) < count {
			continue
		}
		// If no server was ever reached, the addresses may be wrong.
		if !c.hasMetOne.Load() {
			return nil, err
		}
		asked = maps.Clone(useless)
		if err := c.pause(ctx, rounds); err != nil {
			return nil, err
		}
		rounds++
	}
}

func (c *calls) firstBut(asked map[int]bool) int {
	at := int(c.preferred.Load())
	for asked[at] {
		at = (at + 1) % len(c.addresses)
	}
	return at
}

// data decodes what an answer in JSON has as its data, and returns the answer's header.
func (c *calls) data(ctx context.Context, call call, data any) (http.Header, error) {
	response, err := c.do(ctx, call)
	if err != nil {
		return nil, err
	}
	return response.Header, dataOf(response, data)
}

func dataOf(response *http.Response, data any) error {
	text, err := textOf(response)
	if err != nil {
		return err
	}
	answer := struct {
		Data any `json:"data"`
	}{data}
	if err := json.Unmarshal(text, &answer); err != nil {
		return foreignError(response.StatusCode).causedBy(err)
	}
	return nil
}

// pause waits after a failure that so many earlier ones came before. Chance keeps clients apart that lost a server
// together.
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
	ctx, watch := watchSilence(ctx, c.config.Timeout)
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { watch.sent() }})
	var sent *sentBody
	request, err := http.NewRequestWithContext(ctx, call.method, address+call.path, nil)
	if err != nil {
		watch.end()
		return nil, ErrInvalidParameter.saying("%v", err)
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
		}
	}
	pool := c.http
	if call.servesDownload {
		pool = c.secondHTTP
	}
	response, err := pool.Do(request)
	if sent != nil {
		// The transport may still be reading, while the next attempt wants the same content.
		defer sent.Close()
	}
	if err != nil {
		defer watch.end()
		if sent != nil && sent.failure() != nil {
			return nil, sent.failure()
		}
		return nil, failure(request.URL.Host, causeOf(ctx, err))
	}
	watch.answered()
	response.Body = &receivedBody{body: response.Body, ctx: ctx, watch: watch, host: request.URL.Host}
	if response.StatusCode < 300 || response.StatusCode == http.StatusNotModified {
		return response, nil
	}
	return nil, refusal(response)
}

// refusal reads the error that a server has answered.
func refusal(response *http.Response) error {
	text, err := textOf(response)
	var answer struct {
		Code    int               `json:"code"`
		Name    string            `json:"error"`
		Message string            `json:"message"`
		Details map[string]string `json:"details"`
	}
	if err != nil || json.Unmarshal(text, &answer) != nil || answer.Code == 0 {
		return foreignError(response.StatusCode)
	}
	return &Error{
		Code: answer.Code, Name: answer.Name, Message: answer.Message,
		Status: response.StatusCode, Details: answer.Details,
	}
}

func textOf(response *http.Response) ([]byte, error) {
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, answerBytesMax+1))
	if err == nil && len(text) > answerBytesMax {
		return nil, ErrInternal.saying("an answer has more than %d bytes", answerBytesMax)
	}
	return text, err
}

// pathOf is a path of the API: segments, and a query of those values that are not empty.
func pathOf(query url.Values, segments ...string) string {
	path := "/api/v1"
	for _, segment := range segments {
		path += "/" + url.PathEscape(segment)
	}
	for name, values := range query {
		if values[0] == "" {
			query.Del(name)
		}
	}
	if len(query) == 0 {
		return path
	}
	return path + "?" + query.Encode()
}

// withJSON adds a body to a call.
func (c call) withJSON(value any) call {
	text, err := json.Marshal(value)
	if err != nil {
		// Only values of this package come here.
		panic(err)
	}
	c.header = http.Header{"Content-Type": {"application/json"}}
	return c.withBytes(text)
}

func (c call) withBytes(body []byte) call {
	c.open = func() (io.Reader, error) { return bytes.NewReader(body), nil }
	c.size = int64(len(body))
	return c
}
