package admission

import (
	"context"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/security/identity"
)

// Connection identifies a client's connection. The zero value stands for the server's own work.
type Connection uint64

var lastConnection atomic.Uint64

type connectionKey struct{}

// NewConnection returns the context for the requests of a new connection.
func NewConnection(ctx context.Context) context.Context {
	return WithConnection(ctx, Connection(lastConnection.Add(1)))
}

// WithConnection returns a context whose work belongs to c.
func WithConnection(ctx context.Context, c Connection) context.Context {
	return context.WithValue(ctx, connectionKey{}, c)
}

// ConnectionOf returns the connection to which the work in ctx belongs.
func ConnectionOf(ctx context.Context) Connection {
	c, _ := ctx.Value(connectionKey{}).(Connection)
	return c
}

// user identifies the callers that share a turn. The zero value is the server.
type user struct {
	name    string
	foreign bool
	network string // of a caller who has not signed in
}

const anonymous = "anonymous"

func userOf(ctx context.Context) user {
	c, ok := identity.FromContext(ctx)
	switch {
	case !ok:
		return user{}
	case c.Name == "" || c.Name == anonymous:
		return user{name: anonymous, network: remote.Network(c.Login.Address)}
	}
	return user{name: c.Name, foreign: c.Login.Foreign}
}

// Holder holds something that other requests can use while its own request waits.
type Holder interface {
	// Lend gives it up until the returned function is called. Neither call may block.
	Lend() (reclaim func())
}

type holderKey struct{}

// WithHolder returns a context whose request calls h whenever it waits at a Gate that lends.
func WithHolder(ctx context.Context, h Holder) context.Context {
	return context.WithValue(ctx, holderKey{}, h)
}

func lend(ctx context.Context) (reclaim func()) {
	if h, ok := ctx.Value(holderKey{}).(Holder); ok {
		return h.Lend()
	}
	return func() {}
}
