package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/internal/security/identity"
)

// apiKey is one kind of request: the versions spoken, the layout of its body and what answers it.
type apiKey struct {
	handler
	access   identity.Access // what the caller needs
	name     string
	min, max int16
	layout   protocol.Layout
}

// decode reads body as a request of the version.
func (k *apiKey) decode(version int16, body []byte) (kmsg.Request, error) {
	q := k.request()
	q.SetVersion(version)
	if !k.layout.Check(body, version, q.IsFlexible()) {
		return nil, protocol.Malformed("the body is no %s request of version %d", k.name, version)
	}
	if err := q.ReadFrom(body); err != nil {
		return nil, protocol.Malformed("the body is no %s request of version %d: %v", k.name, version, err)
	}
	return q, nil
}

// flexible reports whether the version has tagged fields.
func (k *apiKey) flexible(version int16) bool {
	q := k.request()
	q.SetVersion(version)
	return q.IsFlexible()
}

// speaks reports whether the version is among those advertised.
func (k *apiKey) speaks(version int16) bool { return version >= k.min && version <= k.max }

// request returns a request of this key with its default values.
func (k *apiKey) request() kmsg.Request { return kmsg.RequestForKey(k.code) }

// handler serves the requests of one API key. Its response gets the request's version. An error
// closes the connection and is logged, so errors that the protocol can express belong in the response.
type handler struct {
	code  int16
	serve func(context.Context, *peer, kmsg.Request) (kmsg.Response, error)
}

// withPeer adapts a function that uses or may close the connection. Q determines the API key.
func withPeer[Q kmsg.Request](f func(context.Context, *peer, Q) (kmsg.Response, error)) handler {
	var zero Q
	return handler{zero.Key(), func(ctx context.Context, p *peer, q kmsg.Request) (kmsg.Response, error) {
		return f(ctx, p, q.(Q))
	}}
}

// direct adapts a function that needs only the request and the caller in its context.
func direct[Q kmsg.Request, R kmsg.Response](f func(context.Context, Q) R) handler {
	return withPeer(func(ctx context.Context, _ *peer, q Q) (kmsg.Response, error) { return f(ctx, q), nil })
}

// withAddress adapts a function that also needs the address to which the client has connected.
func withAddress[Q kmsg.Request, R kmsg.Response](f func(context.Context, string, Q) R) handler {
	return withPeer(func(ctx context.Context, p *peer, q Q) (kmsg.Response, error) { return f(ctx, p.local, q), nil })
}

// withClient adapts a function that records the client as a member of a group.
func withClient[Q kmsg.Request, R kmsg.Response](f func(context.Context, *coordinator.Client, Q) R) handler {
	return withPeer(func(ctx context.Context, p *peer, q Q) (kmsg.Response, error) { return f(ctx, p.client(), q), nil })
}

// registry holds the API keys that ApiVersions advertises. It does not change once it is built.
type registry struct {
	keys   []*apiKey // in ascending order
	byCode map[int16]*apiKey
	err    error // of invalid layouts
}

// add registers an API key. The caller of a request needs one of the privileges in access.
func (r *registry) add(name string, minVersion, maxVersion int16, access identity.Access, h handler, layout string) {
	l, err := protocol.ParseLayout(layout)
	if err != nil {
		r.err = errors.Join(r.err, fmt.Errorf("declare API key %s: %w", name, err))
	}
	k := &apiKey{handler: h, access: access, name: name, min: minVersion, max: maxVersion, layout: l}
	r.keys, r.byCode[k.code] = append(r.keys, k), k
}

// key returns the API key with the code, nil if it is not supported.
func (r *registry) key(code int16) *apiKey { return r.byCode[code] }
