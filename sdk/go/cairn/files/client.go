// Package files stores and reads versioned, named files on Cairn servers, with failover between servers. It is the part
// of package cairn that needs no other modules.
package files

import (
	"cmp"
	"crypto/tls"
	"time"
)

// Config holds a client's addresses, credentials, timeouts and retry policy. Zero values select the defaults.
type Config struct {
	// MasterAddr lists the servers of one cluster as HOST:PORT or URLs, in order of preference.
	MasterAddr []string
	// Timeout is the idle timeout of a request; 30 seconds by default.
	Timeout time.Duration
	// ConnectTimeout limits the time to establish a connection; 5 seconds by default.
	ConnectTimeout time.Duration
	// RetryCount is how many times an idempotent call is retried after it has failed on every server; 3 by default. A
	// negative value disables retries.
	RetryCount int
	// RetryInterval is the initial retry delay; 1 second by default. Retries use exponential backoff with jitter, up to 10
	// seconds.
	RetryInterval time.Duration
	// MaxConnections limits the connections per server; 16 by default. Further calls wait. Manifests for downloads use a
	// second pool of this size.
	MaxConnections int
	// EnableCache caches the results of GetFileInfo, and revalidates them with conditional requests.
	EnableCache bool
	// CacheSize is the maximum number of files in the cache; 1,000 by default.
	CacheSize int
	// Compression enables gzip for uploads that it makes smaller, and for whole-file downloads.
	Compression bool

	// Token is an access token. If it is empty, Username and Password are used instead.
	Token    string
	Username string
	Password string
	// TLS configures CAs and client certificates for https addresses.
	TLS *tls.Config

	// AcceptNames lets a method for one fileID take the file's name too. cairn.Connect sets it.
	AcceptNames bool
}

// Client is safe for concurrent use by multiple goroutines.
type Client struct {
	calls       *calls
	cache       *infoCache
	compression bool
	// A server or proxy may support only one of these.
	uploadRoute, downloadRoute *directRoute
}

// NewClient validates the addresses and credentials and returns a client. It does not connect yet.
func NewClient(config Config) (*Client, error) {
	config.Timeout = cmp.Or(config.Timeout, 30*time.Second)
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, 5*time.Second)
	config.RetryCount = cmp.Or(config.RetryCount, 3)
	config.RetryInterval = cmp.Or(config.RetryInterval, time.Second)
	config.MaxConnections = cmp.Or(config.MaxConnections, 16)
	config.CacheSize = cmp.Or(config.CacheSize, 1000)
	calls, err := newCalls(config)
	if err != nil {
		return nil, err
	}
	client := &Client{calls: calls, compression: config.Compression}
	client.uploadRoute, client.downloadRoute = new(directRoute), new(directRoute)
	if config.EnableCache {
		client.cache = newInfoCache(config.CacheSize)
	}
	return client, nil
}

// Close closes the idle connections.
func (c *Client) Close() error {
	c.calls.http.CloseIdleConnections()
	c.calls.secondHTTP.CloseIdleConnections()
	return nil
}
