package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/fetch"
	"kalamlog.dev/kalam/api/kafka/produce"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/net/hangup"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/callers"
)

// conn is one client's connection. One goroutine reads a frame ahead and notices when the client
// goes away; another answers, one request at a time, so that responses go out in the order of their
// requests.
type conn struct {
	s    *Server
	net  net.Conn
	peer peer

	// busy is set while a request is being answered: a connection is idle only when it is not.
	busy atomic.Bool
	// producer is the current caller, if it may produce. Nobody else can reserve memory.
	producer atomic.Pointer[identity.Caller]
	slowed   bool // the last records have waited noticeably for admission

	endWrites func()      // drops the records that still wait
	watched   atomic.Bool // watchForHangUp has a timer
}

// peer is what handlers know of the client.
type peer struct {
	conn     io.Closer
	local    string // the address it connected to
	remote   string // its host
	clientID string // as the request at hand gives it
	software string // the client library's name, "" from those that do not tell

	consumer fetch.Connection
	producer produce.Connection

	requestSent time.Time       // when the client has sent the request at hand
	writes      context.Context // ends hangUpGrace after the connection

	sent func()        // to be called when the response at hand is sent; nil: nothing
	wait time.Duration // that a byte rate imposes after the request at hand

	mechanism string          // of signing in, from SaslHandshake to the last SaslAuthenticate
	step      Step            // answers the next message of SCRAM, nil before the first
	failure   error           // of OAUTHBEARER; it is sent when the client has answered the challenge
	user      *user           // who signed in first; the connection cannot change its user
	signedIn  bool            // as caller; else the client is whoever sends no credentials
	caller    identity.Caller // see callerOf
	watched   *callers.Caller // see watchLogin
	release   func()          // ends the counting of the connection as that caller's
	refused   bool            // the connection ends after the response at hand
}

// client describes p to the group coordinator.
func (p *peer) client() *coordinator.Client {
	return &coordinator.Client{ID: p.clientID, Host: p.remote, Software: p.software, User: p.caller.Name}
}

// writeChunk is what must go out within WriteTimeout: a response with the megabyte of records that
// clients ask for by default. In smaller pieces it takes longer.
const writeChunk = 1<<20 + 64<<10

// errTokenEnded ends the connection of a client that goes on after its token has ended. Like Kafka's
// brokers the server says nothing, so that the client connects anew, with another token: it would take
// a refusal for the end.
var errTokenEnded = fmt.Errorf("the client's token has ended: %w", net.ErrClosed)

func newConn(s *Server, nc net.Conn) *conn {
	remote := nc.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(remote); err == nil {
		remote = host
	}
	c := &conn{s: s, net: nc, peer: peer{conn: nc, local: nc.LocalAddr().String(), remote: remote}}
	c.peer.consumer.Caller = func() (identity.Caller, error) {
		if s.tokenEnded(&c.peer) {
			return identity.Caller{}, errTokenEnded
		}
		return s.callerOf(&c.peer), nil
	}
	return c
}

// stopReading ends the reading of requests: with a deadline that has passed.
func (c *conn) stopReading() { _ = c.net.SetReadDeadline(time.Unix(1, 0)) }

// serve answers requests until the client hangs up, breaks the protocol or is idle, or the server
// drains.
func (c *conn) serve() {
	life, gone := context.WithCancel(c.s.ctx)
	defer gone()
	writes, endWrites := outlive(life)
	defer endWrites()
	c.peer.writes, c.endWrites = writes, endWrites
	c.setProducer(c.s.callerOf(&c.peer)) // the first request may have records
	ctx := admission.NewConnection(life)
	requests := make(chan request)
	var readErr error
	stop := make(chan struct{})
	idle := time.AfterFunc(c.s.o.IdleTimeout, c.stopIfIdle)
	defer idle.Stop()
	go func() {
		defer close(requests)
		readErr = c.read(ctx, requests, stop, idle)
		gone()
	}()
	answerErr := c.answerAll(ctx, requests, idle)
	c.s.fetch.Disconnect(&c.peer.consumer)
	c.peer.unwatchLogin()
	lingers := errors.Is(answerErr, errLate) || errors.Is(answerErr, errLagging)
	if lingers {
		c.beginLinger()
	} else {
		_ = c.net.Close()
	}
	gone()
	close(stop)
	for q := range requests { // until the reader has ended
		q.release()
	}
	if lingers {
		_, _ = io.Copy(io.Discard, c.net)
		_ = c.net.Close()
	}
	c.report(answerErr, readErr)
}

func (c *conn) setProducer(caller identity.Caller) {
	if mayProduce(&caller) {
		c.producer.Store(&caller)
	} else {
		c.producer.Store(nil)
	}
}

// stopIfIdle runs IdleTimeout after the last request came or was answered.
func (c *conn) stopIfIdle() {
	if !c.busy.Load() {
		c.stopReading()
	}
}

// watchForHangUp drops the waiting records if the client disconnects before it has all responses. The
// reader cannot see that while it waits for memory or for an earlier request.
func (c *conn) watchForHangUp() {
	if c.watched.Swap(true) {
		return
	}
	time.AfterFunc(hangUpGrace, func() {
		c.watched.Store(false)
		switch {
		case !c.busy.Load() || c.peer.writes.Err() != nil:
		case hangup.Happened(c.net):
			c.endWrites()
		default:
			c.watchForHangUp()
		}
	})
}

// promise is a response that is complete once done is closed. Until then the connection takes further
// requests that are answered in this way, and sends the responses in order: so who commits each
// record without waiting for the one before does not wait for the disk each time.
type promise struct {
	kmsg.Response
	done  <-chan struct{}
	spare bool // the request's bytes are of no use to anybody then

	request *admission.Request // of records, else nil
	cancel  func()             // to be called when done is closed; may be nil
}

// A connection has up to maxPromised requests in progress at a time, and up to maxProducing with
// records, as many as Kafka's producers send ahead. While its records are slowed, further ones would
// only hold memory that the producers of other topics need.
const (
	maxPromised  = 1000
	maxProducing = 5
	maxSlowed    = 2

	slowedFrom      = 100 * time.Millisecond // of waiting for admission
	longestThrottle = time.Second
)

// mayTake reports whether a connection takes another request before the promised ones are answered.
func (c *conn) mayTake(promised []reply) bool {
	switch {
	case len(promised) == 0 || promised[0].key != produceCode:
		return len(promised) < maxPromised
	case c.slowed:
		return len(promised) < maxSlowed
	}
	return len(promised) < maxProducing
}

// joins reports whether a request may begin before the promised ones are answered: one of their
// kind.
func (q *request) joins(promised []reply) bool {
	return len(promised) == 0 || q.Key == promised[0].key && (q.Key == offsetCommitCode || q.Key == produceCode)
}

// reply is a response on its way to the client.
type reply struct {
	response    kmsg.Response // nil: the client wants none
	key         int16
	correlation int32
	flexible    bool
	done        <-chan struct{} // of a promise, else nil
	spare       []byte          // to be given back with the response
	wait        time.Duration   // see peer.wait

	request *admission.Request // see promise
}

func (c *conn) answerAll(ctx context.Context, requests <-chan request, idle *time.Timer) error {
	var promised []reply
	for {
		if c.peer.producer.IsLate() {
			return cmp.Or(c.sendAll(ctx, promised), errLate)
		}
		var first <-chan struct{}
		if len(promised) > 0 {
			first = promised[0].done
		}
		next := requests
		if !c.mayTake(promised) {
			next = nil
		}
		var err error
		select {
		case <-first:
			err = c.send(ctx, promised[0])
			promised = promised[1:]
		case q, more := <-next:
			if !more {
				return c.sendAll(ctx, promised)
			}
			c.busy.Store(true)
			if q.Key == produceCode {
				c.watchForHangUp()
			}
			if !q.joins(promised) {
				err = c.sendAll(ctx, promised)
				promised = nil
			}
			if err == nil {
				promised, err = c.answer(ctx, q, promised)
			} else {
				q.release()
			}
		}
		if err != nil {
			return err
		}
		if len(promised) == 0 {
			idle.Reset(c.s.o.IdleTimeout)
			c.busy.Store(false)
		}
	}
}

// answer serves one request, and sends its response or appends it to those that are promised.
func (c *conn) answer(ctx context.Context, q request, promised []reply) ([]reply, error) {
	r, err := c.respond(ctx, q)
	if r.done == nil {
		q.release()
	}
	if err == nil && r.done != nil {
		if r.wait > 0 { // the next request must not begin before the wait has ended
			return nil, c.sendAll(ctx, append(promised, r))
		}
		return append(promised, r), nil
	}
	if err == nil {
		err = c.send(ctx, r)
	} else if errors.Is(err, errLagging) { // or the client would repeat batches that were written
		_ = c.sendAll(ctx, promised) // the connection ends anyway
	}
	return promised, err
}

func (c *conn) sendAll(ctx context.Context, promised []reply) error {
	for _, r := range promised {
		<-r.done
		if err := c.send(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// caught makes a panic, which is a fault of ours, the error that ends the connection.
func caught(key int16, err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("serve API key %d: panic: %v\n%s", key, p, debug.Stack())
	}
}

// send writes a response.
func (c *conn) send(ctx context.Context, r reply) (err error) {
	defer caught(r.key, &err)
	protocol.ReleaseFrame(r.spare)
	if r.response == nil {
		if r.wait > 0 {
			clock.Sleep(ctx, r.wait)
		}
		return nil
	}
	wait := c.throttle(r)
	err = protocol.WriteResponse(c.write, r.correlation, r.flexible, r.response)
	if sent := c.peer.sent; sent != nil {
		c.peer.sent = nil
		sent()
	}
	if err == nil && wait > 0 {
		clock.Sleep(ctx, wait) // as Kafka does, for clients that do not wait
	}
	if err == nil && c.peer.refused {
		return net.ErrClosed
	}
	return err
}

// throttle tells a client that sends too much to wait, and returns for how long.
func (c *conn) throttle(r reply) time.Duration {
	told, can := r.response.(kmsg.SetThrottleResponse)
	if !can {
		return 0
	}
	wait := r.wait
	if c.s.o.Throttle != nil {
		caller := c.s.callerOf(&c.peer)
		wait = max(wait, c.s.o.Throttle(&caller))
	}
	if asked := max(wait, c.pauseAfter(r.request)); asked > 0 {
		told.SetThrottle(int32(max(asked.Milliseconds(), 1)))
	}
	return wait
}

// pauseAfter returns the throttle time for a client whose records have waited for admission. The server
// does not enforce it, because the next records wait for admission too.
func (c *conn) pauseAfter(r *admission.Request) time.Duration {
	if r == nil {
		return 0
	}
	if c.slowed = r.Delay() >= slowedFrom; !c.slowed {
		return 0
	}
	return min(r.Delay()/2, longestThrottle)
}

// respond serves a request.
func (c *conn) respond(ctx context.Context, q request) (r reply, err error) {
	defer caught(q.Key, &err)
	r = reply{key: q.Key, correlation: q.Correlation}
	k := c.s.keys.key(q.Key)
	if k == nil {
		return r, protocol.Malformed("API key %d is not supported", q.Key)
	}
	c.s.metrics.requests.WithLabelValues(k.name).Inc()
	if !k.speaks(q.Version) {
		if k.code == apiVersionsCode {
			r.response = unsupportedAPIVersions(k)
			return r, nil
		}
		return r, protocol.Malformed("%s version %d is not supported; use a version from %d to %d", k.name, q.Version, k.min, k.max)
	}
	id, body, err := protocol.SplitClientID(q.rest, k.flexible(q.Version))
	if err != nil {
		return r, err
	}
	decoded, err := k.decode(q.Version, body)
	if err != nil {
		return r, err
	}
	c.peer.clientID, c.peer.requestSent = id, q.sent
	if k.access != identity.Public && c.s.tokenEnded(&c.peer) {
		return r, errTokenEnded
	}
	r.response, err = c.dispatch(ctx, k, decoded)
	r.wait, c.peer.wait = c.peer.wait, 0
	if err != nil {
		return r, fmt.Errorf("serve %s: %w", k.name, err)
	}
	if later, ok := r.response.(*promise); ok {
		r.response, r.done, r.request = later.Response, later.done, later.request
		if later.cancel != nil {
			go func() {
				<-later.done
				later.cancel()
				q.release()
			}()
		}
		if later.spare {
			r.spare = q.rest
		}
	}
	if r.response == nil {
		return r, nil
	}
	r.response.SetVersion(q.Version)
	// ApiVersions is answered with the oldest header: its client does not know yet what the server
	// speaks.
	r.flexible = r.response.IsFlexible() && k.code != apiVersionsCode
	return r, nil
}

// dispatch handles a request on behalf of the client, with the rights that it has now.
func (c *conn) dispatch(ctx context.Context, k *apiKey, q kmsg.Request) (kmsg.Response, error) {
	// librdkafka asks no other broker for metadata while it has a connection. The request is still
	// answered, because franz-go takes a connection without any response for a configuration error.
	if k.access != identity.Public && c.s.isIsolated() {
		c.peer.refused = true
	}
	if refusal, err := c.s.refreshRights(ctx, q); refusal != nil || err != nil {
		return refusal, err
	}
	caller := c.s.callerOf(&c.peer)
	if c.peer.signedIn && caller.Name == "" && k.access != identity.Public { // which signs in anew
		c.peer.refused = true
	}
	c.setProducer(caller)
	return c.s.handle(identity.NewContext(ctx, caller), k, &c.peer, q)
}

// write sends all pieces; a client that takes less than a writeChunk in WriteTimeout is cut off.
func (c *conn) write(all [][]byte) error {
	stuck := time.AfterFunc(c.s.o.WriteTimeout, func() { _ = c.net.Close() })
	defer stuck.Stop()
	for len(all) > 0 {
		var next net.Buffers
		next, all = firstBytes(all, writeChunk)
		if _, err := next.WriteTo(c.net); err != nil {
			return err
		}
		stuck.Reset(c.s.o.WriteTimeout)
	}
	return nil
}

// report logs why the connection ended, unless that is the way connections end.
func (c *conn) report(answerErr, readErr error) {
	err := answerErr
	if err == nil {
		err = readErr
	}
	var broken *protocol.MalformedError
	switch {
	case errors.As(err, &broken):
		c.s.metrics.malformed.Inc()
		fallthrough
	case errors.Is(err, errLagging):
		c.s.o.Logger.Warn("kafka: connection closed", "client", c.peer.remote, "client_id", c.peer.clientID, "error", err)
	case err == nil || isDisconnect(err) || errors.Is(err, errLate): // admission logs the cause
		c.s.o.Logger.Debug("kafka: connection ended", "client", c.peer.remote, "error", err)
	default:
		c.s.o.Logger.Error("kafka: request failed", "client", c.peer.remote, "client_id", c.peer.clientID, "error", err)
	}
}

// isDisconnect reports whether err is what reading from or writing to a connection gives when
// either side has closed it.
func isDisconnect(err error) bool {
	var op *net.OpError
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, &op) ||
		errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrClosedPipe) || errors.Is(err, os.ErrDeadlineExceeded)
}

// firstBytes parts what is to be sent after n bytes.
func firstBytes(all [][]byte, n int) (first net.Buffers, rest [][]byte) {
	for i, b := range all {
		if len(b) > n {
			return append(first, b[:n]), append([][]byte{b[n:]}, all[i+1:]...)
		}
		first, n = append(first, b), n-len(b)
	}
	return first, nil
}
