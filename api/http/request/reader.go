// Package request reads what all routes have in common: bodies, JSON objects, parameters, positions
// and the caller. Its errors are meant for the client.
package request

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/read/atleast"
	"kalamlog.dev/kalam/query/write/scratch"
	"kalamlog.dev/kalam/service/auth"
	"kalamlog.dev/kalam/service/quota"
)

// Reader reads the parts of a request for which the server may have to wait. All fields are
// required. It is safe for concurrent use.
type Reader struct {
	Log           *log.Log
	Positions     *atleast.Waiter
	Auth          *auth.Service
	Quotas        *quota.Quotas
	Memory        *admission.MemoryBudget
	Disk          scratch.Disk
	Clock         clock.Clock
	ClientTimeout time.Duration // how long a client may send nothing
}

// BodyLimit returns the smaller of limit and the caller's own limit on the size of a body.
func (s *Reader) BodyLimit(ctx context.Context, limit int64) int64 {
	caller, _ := identity.FromContext(ctx)
	return Stricter(limit, int64(s.Quotas.Of(&caller).Body))
}

// Stricter returns the smaller of two limits, where 0 means no limit.
func Stricter[L ~int64](a, b L) L {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// Position parses a client's position token and waits until this node can read at that position. An
// empty token is the zero position. The caller is then checked again, because entries applied
// during the wait may have revoked its credentials.
func (s *Reader) Position(ctx context.Context, token string) (log.Position, error) {
	if token == "" {
		return log.Position{}, nil
	}
	caller, _ := identity.FromContext(ctx)
	p, err := s.Positions.Reach(ctx, caller, token)
	if err != nil {
		return p, err
	}
	return p, s.CheckCallerAgain(ctx)
}

// maxIdempotencyKey is the maximum length of an Idempotency-Key in bytes.
const maxIdempotencyKey = 255

// CheckIdempotencyKey validates a client's idempotency key. An empty string means no key.
func CheckIdempotencyKey(key string) error {
	if len(key) > maxIdempotencyKey || !IsPrintable(strings.ReplaceAll(key, " ", "_")) {
		return problem.New(problem.BadRequest, "Idempotency-Key is 1 to %d printable ASCII characters", maxIdempotencyKey)
	}
	return nil
}

// IsPrintable reports whether s consists of visible ASCII characters.
func IsPrintable(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// IsLoopback reports whether a host, with or without a port, names this machine.
func IsLoopback(hostport string) bool {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.ToLower(strings.Trim(host, "[]")), ".")
	if host == "localhost" || strings.HasSuffix(host, ".localhost") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}
