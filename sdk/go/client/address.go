package client

import (
	"encoding/base64"
	"net/url"
	"strings"
)

// addressOf reads HOST:PORT or a URL, and returns what the paths of the API are put behind.
func addressOf(text string) (string, error) {
	full := text
	if !strings.Contains(text, "://") {
		full = "http://" + text
	}
	parsed, err := url.Parse(full)
	if err != nil || parsed.Hostname() == "" || (parsed.Scheme != "http" && parsed.Scheme != "https") {
		return "", ErrInvalidParameter.saying("%q is no server address: expected HOST:PORT or http://HOST:PORT", text)
	}
	if parsed.User != nil {
		return "", ErrInvalidParameter.saying("a name and a password do not belong into the address of %s", parsed.Host)
	}
	return parsed.Scheme + "://" + parsed.Host + strings.TrimRight(parsed.EscapedPath(), "/"), nil
}

// authorizationOf is the header that says who calls, or empty.
func authorizationOf(config Config) (string, error) {
	if config.Token != "" {
		return "Bearer " + strings.TrimSpace(config.Token), nil
	}
	if config.Username == "" {
		return "", nil
	}
	if strings.Contains(config.Username, ":") {
		return "", ErrInvalidParameter.saying("an account name has no colon")
	}
	pair := config.Username + ":" + config.Password
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(pair)), nil
}
