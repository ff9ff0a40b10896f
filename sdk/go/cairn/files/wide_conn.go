package files

import (
	"context"
	"io"
	"net"
	"time"
)

// wideConn writes bodies in larger pieces than the transport would, to save system calls.
type wideConn struct{ net.Conn }

func wideDialer(timeout time.Duration) func(context.Context, string, string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: timeout}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return wideConn{conn}, nil
	}
}

// ReadFrom is called by the transport for the part of a body that exceeds its buffer.
func (c wideConn) ReadFrom(body io.Reader) (int64, error) {
	return io.CopyBuffer(struct{ io.Writer }{c.Conn}, body, make([]byte, readBytes))
}
