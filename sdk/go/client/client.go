// Package client stores and reads files by name and version, on any of several Cairn servers, which speak the LumeoFS
// API.
package client

import (
	"crypto/tls"
	"time"
)

// Config says how a client finds its servers, who it is, and how patient it is. Zero values mean the defaults.
type Config struct {
	// MasterAddr has HOST:PORT or URLs of servers of one cluster, in order of preference.
	MasterAddr []string
	// Timeout is how long a server may be silent; 30 seconds by default.
	Timeout time.Duration
	// ConnectTimeout is how long a connection may take; 5 seconds by default.
	ConnectTimeout time.Duration
	// RetryCount is the number of attempts after each server has been asked once, for calls that may be made twice; 3 by
	// default, and none if it is negative.
	RetryCount int
	// RetryInterval is the pause before such an attempt, which doubles up to ten seconds; a second by default.
	RetryInterval time.Duration
	// MaxConnections is the most connections to each server; 16 by default. Further calls wait. As many again may fetch
	// manifests for downloads.
	MaxConnections int
	// EnableCache has the client remember what GetFileInfo said, and ask only whether it still holds.
	EnableCache bool
	// CacheSize is the most files that are remembered; 1000 by default.
	CacheSize int
	// Compression sends gzip where that is shorter, and asks for it on whole downloads.
	Compression bool

	// Token is an access token. Without one, Username and Password are an account's.
	Token    string
	Username string
	Password string
	// TLS has authorities and certificates, for servers whose address begins with https.
	TLS *tls.Config
}

// Client may be used by several goroutines at once.
type Client struct {
	calls       *calls
	cache       *infoCache
	compression bool
}

// NewClient fails for an address or an account that cannot be. It connects to no server yet.
func NewClient(config Config) (*Client, error) {
	config.Timeout = orDefault(config.Timeout, 30*time.Second)
	config.ConnectTimeout = orDefault(config.ConnectTimeout, 5*time.Second)
	config.RetryCount = orDefault(config.RetryCount, 3)
	config.RetryInterval = orDefault(config.RetryInterval, time.Second)
	config.MaxConnections = orDefault(config.MaxConnections, 16)
	config.CacheSize = orDefault(config.CacheSize, 1000)
	calls, err := newCalls(config)
	if err != nil {
		return nil, err
	}
	client := &Client{calls: calls, compression: config.Compression}
	if config.EnableCache {
		client.cache = newInfoCache(config.CacheSize)
	}
	return client, nil
}

func orDefault[T comparable](given, usual T) T {
	var zero T
	if given == zero {
		return usual
	}
	return given
}

// Close gives up the connections that are kept for further calls.
func (c *Client) Close() error {
	c.calls.http.CloseIdleConnections()
	c.calls.secondHTTP.CloseIdleConnections()
	return nil
}
