package files

import (
	"context"
	"io"
	"net/http"
	"slices"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
)

func init() {
	bridge.CallerOf = func(client any) bridge.Caller {
		c := client.(*Client)
		return c.calls.bridged(c.compression)
	}
	bridge.HasSession = func(ctx context.Context, client any, fileName string, size int64) bool {
		// A caller that may not list sessions cannot resume one.
		sessions, _ := client.(*Client).listSessions(ctx, fileName)
		return slices.ContainsFunc(sessions, func(session *UploadSession) bool {
			return session.FileSize == size && session.UploadedSize > 0 && !session.state.NamesChunks
		})
	}
	bridge.UploadDelta = func(
		ctx context.Context, client any, fileName string, content *io.SectionReader, options any, delta *bridge.Delta,
	) (string, error) {
		whole := section{content: io.NewSectionReader(content, 0, content.Size()), size: content.Size()}
		return client.(*Client).uploadInSession(ctx, fileName, whole, options.(UploadOptions), delta)
	}
	bridge.NamedError = func(code, message string) error { return namedError(code, message) }
	bridge.HasLostServer = hasLostServer
}

func (c *calls) bridged(compression bool) bridge.Caller {
	retry := func(ctx context.Context, progress func() int64, attempt func(bridge.Caller) error) error {
		return c.retry(ctx, call{isBridged: true}, progress, func(address string) error {
			return attempt(c.onceAt(address).bridged(compression))
		})
	}
	return bridge.Caller{
		Do: c.doBridged, Retry: retry, RequireRelease: c.requireRelease,
		HasRetries: c.config.RetryCount > 0, Compression: compression,
	}
}

// onceAt returns calls that go to one server, and are not retried.
func (c *calls) onceAt(address string) *calls {
	once := &calls{
		config: c.config, addresses: []string{address}, authorization: c.authorization,
		http: c.http, secondHTTP: c.secondHTTP,
	}
	once.config.RetryCount = 0
	return once
}

func (c *calls) doBridged(ctx context.Context, given bridge.Call) error {
	_, err := c.do(ctx, call{
		method: given.Method, path: given.Path, header: given.Header, open: given.Open, size: given.Size,
		read: given.Read, servesDownload: given.IsBackground, isBridged: true, work: given.Work, isOnce: given.IsOnce,
	})
	return err
}

// namedError converts an error code of the blob routes or RPCs. The status is the one that selects the retry rule.
func namedError(code, message string) *Error {
	kind, status := ErrInternal, http.StatusInternalServerError
	switch code {
	case "invalid_argument", "digest_mismatch", "out_of_range", "too_large":
		kind, status = ErrInvalidParameter, http.StatusBadRequest
	case "failed_precondition":
		kind, status = ErrInvalidParameter, http.StatusPreconditionFailed
	case "not_found":
		kind, status = ErrFileNotFound, http.StatusNotFound
	case "already_exists":
		kind, status = ErrFileAlreadyExists, http.StatusConflict
	case "conflict", "aborted":
		kind, status = ErrNetwork, http.StatusConflict
	case "unavailable", "overloaded":
		kind, status = ErrNetwork, http.StatusServiceUnavailable
	case "no_node":
		kind, status = ErrNoAvailableNode, http.StatusServiceUnavailable
	case "too_few_replicas":
		kind, status = ErrInsufficientReplicas, http.StatusServiceUnavailable
	case "replication_failed":
		kind, status = ErrReplicationFailed, http.StatusServiceUnavailable
	case "timeout", "deadline_exceeded":
		kind, status = ErrTimeout, http.StatusGatewayTimeout
	case "corrupt", "data_loss", "storage":
		kind = ErrStorage
	case "no_space", "resource_exhausted":
		kind, status = ErrStorage, http.StatusInsufficientStorage
	case "unauthenticated":
		kind, status = ErrAuthenticationFailed, http.StatusUnauthorized
	case "permission_denied":
		kind, status = ErrPermissionDenied, http.StatusForbidden
	}
	err := kind.withMessage("%s", message).withStatus(status)
	err.Details = map[string]string{"code": code}
	return err
}
