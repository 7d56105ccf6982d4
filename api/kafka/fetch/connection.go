package fetch

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
)

// Connection is the state of one client connection, which fetches one request at a time.
type Connection struct {
	// Caller returns the client with its current privileges, or an error if its login has ended.
	Caller func() (identity.Caller, error)

	turn       int                       // counts the fetches
	turns      map[log.Partition]int     // the last fetch that began with each partition
	next       atomic.Pointer[readAhead] // what the client will likely fetch
	takesShare bool                      // it is counted in Service.shares
}

// Disconnect releases the memory of a connection that has ended.
func (s *Service) Disconnect(p *Connection) {
	if a := p.next.Swap(nil); a != nil {
		a.drop()
	}
	s.shares.count(p, false)
}

// rereadAfter is how long a fetch may hold records while it waits for more. After a longer wait it
// reads them again, because rows may have been purged or columns dropped.
const rereadAfter = 100 * time.Millisecond

// Fetch returns as soon as it has MinBytes, a partition has an error, or MaxWait has passed. In a
// session it examines only the partitions that q lists or that have changed. The response uses
// pooled memory: the caller must call sent, unless it is nil, after sending it. After an error the
// caller must close the connection.
func (s *Service) Fetch(ctx context.Context, p *Connection, q *kmsg.FetchRequest) (_ *kmsg.FetchResponse, sent func(), _ error) {
	if r := s.redirect(ctx, q); r != nil {
		return r, nil, nil
	}
	r := kmsg.NewPtrFetchResponse()
	caller, _ := identity.FromContext(ctx)
	if err := s.o.Materializer.AwaitAccess(ctx, s.o.Log, &caller); err != nil {
		return nil, nil, err
	}
	session, code := s.sessions.acquire(caller, q)
	if code != errcode.None {
		r.ErrorCode = code
		return r, nil, nil
	}
	defer s.sessions.release(session)
	serving := s.o.Node.Serving()
	if session.id != 0 {
		view := fetchView{s.o.Materializer.Catalog().Version(), s.o.Node.LeaderEpoch(), q.IsolationLevel, serving.Changed()}
		session.refresh(view, s.o.Clock.Now())
	}
	s.shares.count(p, p.takesShare || p.turn == 0)
	f := newFetcher(ctx, s, q, session.fetchSet, serving)
	if session.id != 0 {
		defer f.suspend()
	}
	if f.ahead { // what the client has read at another node may not have come here yet
		code := s.o.Node.CatchUp(ctx, f.tables()...)
		f.reopen(ctx)
		if code != errcode.None {
			f.failBeyondEnd(code)
		}
	}
	p.fill(f)
	waits := !f.complete()
	if waits {
		p.awaitRecords(ctx, f)
	}
	p.endTurn(f)
	if _, fenced := s.o.Materializer.AccessFence(&caller); waits || fenced {
		if err := s.recheck(ctx, p, f); err != nil {
			f.release()
			return nil, nil, err
		}
	}
	s.shares.count(p, f.bytes >= minShare/2)
	if f.bytes == 0 {
		if back := s.sendBack(ctx, q, f); back != nil {
			f.release()
			return back, nil, nil
		}
	}
	r.SessionID, r.Topics = session.id, f.response()
	sent = func() { // not before: while the client reads, both it and the sender need a processor
		q, scans := f.nextRequest()
		f.release()
		p.gatherAhead(ctx, s, q, scans)
	}
	s.sent.Add(int64(f.bytes))
	return r, sent, nil
}

// awaitRecords fills f until it is complete with current records, or MaxWait has passed.
func (p *Connection) awaitRecords(ctx context.Context, f *fetcher) {
	wait, cancel := context.WithTimeout(ctx, time.Duration(f.q.MaxWaitMillis)*time.Millisecond)
	defer cancel()
	for wait.Err() == nil && !f.complete() {
		began := f.s.o.Clock.Now()
		f.await(wait)
		if f.q.MinBytes <= 1 || f.bytes == 0 || f.s.o.Clock.Now().Sub(began) <= rereadAfter {
			return
		}
		f.reopen(ctx)
		p.fill(f)
	}
}

// recheck removes the records on which the client has lost its privilege since its request.
func (s *Service) recheck(ctx context.Context, p *Connection, f *fetcher) error {
	caller, _ := identity.FromContext(ctx)
	if err := s.o.Materializer.AwaitAccess(ctx, s.o.Log, &caller); err != nil {
		return err
	}
	caller, err := p.Caller()
	if err != nil {
		return err
	}
	f.recheck(s.o.Topics.For(identity.NewContext(ctx, caller), identity.Consume))
	return nil
}

// endTurn gives the last place to the first partition that has received records.
func (p *Connection) endTurn(f *fetcher) {
	p.turn++
	if p.turns == nil {
		p.turns = map[log.Partition]int{}
	}
	for _, first := range f.inTurn() {
		if first.batch != nil && first.batch.size() > 0 {
			first.turn = p.turn
			p.turns[first.topic.Partition(first.request.Partition)] = p.turn
			return
		}
	}
}

// minShare is the size below which responses are not reduced.
const minShare = 128 << 10

// fetchShares divides Options.Memory among the consumers that are catching up, so that they do
// not exhaust the memory together, as after a restart. A connection counts from its first fetch, and
// then for as long as its latest response was large.
type fetchShares struct {
	consumers atomic.Int64
}

// count sets whether p takes a share.
func (f *fetchShares) count(p *Connection, takes bool) {
	switch {
	case takes && !p.takesShare:
		f.consumers.Add(1)
	case !takes && p.takesShare:
		f.consumers.Add(-1)
	}
	p.takesShare = takes
}

// limit returns how many bytes of records one response may have.
func (f *fetchShares) limit(o *Options) int {
	share := o.Memory / int(max(1, f.consumers.Load()))
	return min(max(share, minShare), o.MaxBytes)
}
