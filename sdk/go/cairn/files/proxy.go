package files

import (
	"net/http"
	"net/url"
	"strings"
)

// proxyFor returns the forward proxy that the environment names, or nil for a direct connection. Of the names of
// loopback, the standard library exempts only "localhost".
func proxyFor(request *http.Request) (*url.URL, error) {
	host := strings.TrimSuffix(strings.ToLower(request.URL.Hostname()), ".")
	if strings.HasSuffix("."+host, ".localhost") {
		return nil, nil
	}
	return http.ProxyFromEnvironment(request)
}

// hostAndProxyOf names a request's server in a message about its connection.
func hostAndProxyOf(request *http.Request) string {
	if proxy, _ := proxyFor(request); proxy != nil {
		return request.URL.Host + " (through the proxy " + proxy.Host + ")"
	}
	return request.URL.Host
}
