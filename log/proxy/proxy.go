// Package proxy sends HTTP requests to a node that serves their Raft groups.
//
// The node of the client is the front, and the node that handles a request is its host. The front has
// authenticated the caller, whom the host checks again. A host never passes a request on: it refuses it
// and names the groups that it lacks, and the front chooses again.
//
// All requests from one node to another share one HTTP/2 connection, which provides cancellation and flow
// control for each of them. Placed groups need feature.Conversions, so no older node is ever asked.
package proxy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// The headers between a front and a host.
const (
	callerHeader   = "Kalam-Proxy-Caller"
	positionHeader = "Kalam-Proxy-Position" // what the host must apply first, or has applied
	failureHeader  = "Kalam-Proxy-Failure"  // the result of EncodeError
)

const (
	// patience is how long a request looks for a host. It allows for an election.
	patience = 15 * time.Second
	// Pause is the time between two searches for a host.
	Pause = 50 * time.Millisecond
)

// Options configures a Proxy. All fields are required.
type Options struct {
	Log *log.Log
	// Dial returns a stream whose other end is passed to Accept on a node.
	Dial func(context.Context, log.NodeID) (io.ReadWriteCloser, error)
	// Renew returns a caller with its current privileges.
	Renew func(identity.Caller) (identity.Caller, error)
}

// Proxy is both the front and the host of a node. It is safe for concurrent use.
type Proxy struct {
	options Options
	conns   conns
	host    host

	mu   sync.Mutex
	seen log.Position // covers the responses of all hosts
}

// New returns a Proxy, which must be closed.
func New(o Options) *Proxy {
	p := &Proxy{options: o}
	p.host.start(p.serve)
	p.conns.init(func(ctx context.Context, node log.NodeID) (io.ReadWriteCloser, error) {
		if node == o.Log.Node() { // it may have got the groups meanwhile
			return p.host.loopback(), nil
		}
		return o.Dial(ctx, node)
	})
	return p
}

// Close closes all connections, and waits for the handlers.
func (p *Proxy) Close() error {
	p.conns.close()
	return p.host.close()
}

// Request describes what to send to a host.
type Request struct {
	Groups log.GroupSet // Do adds those that hosts turn out to need
	// New returns the request for one attempt, without a context. If it fails, the request cannot be
	// sent again.
	New func() (*http.Request, error)
	// Repeatable allows another attempt after a host has failed without responding.
	Repeatable bool
	// Whole makes Do read the response, so that one which is cut off counts as missing. Do always reads
	// short ones.
	Whole bool
}

// Do sends a request as the caller in ctx, and returns the response of the first host that accepts it.
func (p *Proxy) Do(ctx context.Context, q *Request) (*http.Response, error) {
	search := search{proxy: p, request: q}
	for deadline := (clock.System{}).Now().Add(patience); ; {
		reply, again, err := search.round(ctx)
		if again && (clock.System{}).Now().Before(deadline) && clock.Sleep(ctx, Pause) {
			continue
		}
		if err != nil && search.uncertain != nil {
			return nil, problem.New(problem.Timeout, "the node that was handling the request has failed, and the outcome is unknown").
				WithReason(problem.OutcomeUnknown).WithHint("repeat it with an idempotency key, or check whether it has taken effect").Because(search.uncertain)
		}
		if err != nil {
			return nil, cmp.Or(context.Cause(ctx), err)
		}
		return reply, nil
	}
}

// search is the state of one call of Do.
type search struct {
	proxy     *Proxy
	request   *Request
	uncertain error // of a host that may have made changes
}

// round asks the nodes that have the groups. again reports that a later round may succeed.
func (s *search) round(ctx context.Context) (_ *http.Response, again bool, _ error) {
	q := s.request
	nodes, err := s.proxy.options.Log.Placement().NodesWith(q.Groups)
	if err != nil {
		return nil, problem.Is(err, problem.Overloaded), err
	}
	if l := s.proxy.options.Log; l.Placement().Require(q.Groups) == nil {
		nodes = append([]log.NodeID{l.Node()}, slices.DeleteFunc(nodes, func(n log.NodeID) bool { return n == l.Node() })...)
	}
	var failure error
	for _, node := range nodes {
		conn, err := s.proxy.conns.to(ctx, node)
		if err != nil {
			failure = err
			continue
		}
		r, err := q.New()
		if err != nil {
			return nil, false, errUnavailable(q.Groups, errors.Join(failure, err))
		}
		reply, err := conn.RoundTrip(s.proxy.address(ctx, r, q.Groups))
		if err == nil && (q.Whole || reply.ContentLength > 0 && reply.ContentLength <= Window) {
			err = readBody(reply)
		}
		if failure = err; err != nil {
			if r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != MethodStream {
				s.uncertain = err
			}
			if !q.Repeatable || ctx.Err() != nil {
				return nil, false, err
			}
			continue
		}
		failure = s.proxy.inspect(reply)
		missing, refused := log.GroupsElsewhere(failure)
		if !refused {
			return reply, false, failure
		}
		if missing&^q.Groups != 0 {
			q.Groups |= missing
			return s.round(ctx)
		}
	}
	return nil, true, errUnavailable(q.Groups, failure)
}

// readBody replaces the body of a response with a copy in memory.
func readBody(reply *http.Response) error {
	body, err := io.ReadAll(reply.Body)
	_ = reply.Body.Close() // it has ended
	reply.Body = io.NopCloser(bytes.NewReader(body))
	return err
}

// MethodStream is the method of a request that has a body, but changes nothing.
const MethodStream = "STREAM"

func errUnavailable(groups log.GroupSet, cause error) error {
	if cause != nil {
		cause = errors.New(cause.Error()) // a refusal must not cause another search
	}
	return log.Unavailable(groups, cause)
}

// address returns r with the caller, and with the position that makes the host see what the client has seen.
func (p *Proxy) address(ctx context.Context, r *http.Request, groups log.GroupSet) *http.Request {
	caller, _ := identity.FromContext(ctx)
	r = r.WithContext(ctx)
	r.URL.Scheme, r.URL.Host = "http", "host"
	r.Header.Set(callerHeader, EncodeCaller(caller))
	at := (groups | log.CatalogGroup).Of(p.options.Log.Position().Max(p.Seen()))
	r.Header.Set(positionHeader, at.String())
	return r
}

// inspect returns the error that a host has sent instead of a response.
func (p *Proxy) inspect(reply *http.Response) error {
	if at, err := log.ParsePosition(reply.Header.Get(positionHeader)); err == nil {
		p.mu.Lock()
		p.seen = p.seen.Max(at)
		p.mu.Unlock()
	}
	reply.Header.Del(positionHeader)
	failure := reply.Header.Get(failureHeader)
	if failure == "" {
		return nil
	}
	_ = reply.Body.Close() // it is empty
	return DecodeError(failure)
}

// Seen returns a position that covers what the hosts had applied when they responded.
func (p *Proxy) Seen() log.Position {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.seen
}
