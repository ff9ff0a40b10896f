package files

import (
	"encoding/base64"
	"net/url"
	"strings"
)

// addressOf parses HOST:PORT or a URL, and returns the base URL of the API.
func addressOf(text string) (string, error) {
	full := text
	if !strings.Contains(text, "://") {
		full = "http://" + text
	}
	parsed, err := url.Parse(full)
	if err != nil || parsed.Hostname() == "" || (parsed.Scheme != "http" && parsed.Scheme != "https") {
		return "", ErrInvalidParameter.withMessage("%q is not a server address: expected HOST:PORT or http://HOST:PORT", text)
	}
	if parsed.User != nil {
		return "", ErrInvalidParameter.withMessage("the address of %s must not contain a user name or password", parsed.Host)
	}
	return parsed.Scheme + "://" + parsed.Host + strings.TrimRight(parsed.EscapedPath(), "/"), nil
}

// authorizationOf returns the value of the Authorization header, or an empty string.
func authorizationOf(config Config) (string, error) {
	if config.Token != "" {
		return "Bearer " + strings.TrimSpace(config.Token), nil
	}
	if config.Username == "" {
		return "", nil
	}
	if strings.Contains(config.Username, ":") {
		return "", ErrInvalidParameter.withMessage("an account name must not contain a colon")
	}
	pair := config.Username + ":" + config.Password
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(pair)), nil
}
