package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
)

// Versions above 12 name topics by id.
func (s *Server) fetchKey() (apiKey, error) {
	return newKey(keySpec{
		name: "Fetch", min: 4, max: 12,
		layout: "i32 i32 i32 v3:i32 v4:i8 v7:i32 v7:i32 (str (i32 v9:i32 i64 v12:i32 v5:i64 i32)) v7:(str [i32]) v11:str !1",
	}, kmsg.NewPtrFetchRequest, s.serveFetch)
}

// readCommitted is the isolation level whose responses list aborted transactions.
const readCommitted = 1

// rereadAfter is how long a fetch may hold records while it waits for more. After a longer wait it
// reads them again, because rows may have been purged or columns dropped.
const rereadAfter = 100 * time.Millisecond

// serveFetch answers as soon as MinBytes are there, something is wrong, or MaxWait has passed.
// In a session it examines only the partitions that the request lists or that have changed.
func (s *Server) serveFetch(ctx context.Context, p *peer, q *kmsg.FetchRequest) (kmsg.Response, error) {
	if r := s.redirect(q); r != nil {
		return r, nil
	}
	r := kmsg.NewPtrFetchResponse()
	caller, _ := identity.FromContext(ctx)
	if err := s.o.Materializer.AwaitAccess(ctx, s.o.Log, &caller); err != nil {
		return nil, err
	}
	session, code := s.sessions.acquire(caller, q)
	if code != errcode.None {
		r.ErrorCode = code
		return r, nil
	}
	defer s.sessions.release(session)
	if session.id != 0 {
		view := fetchView{s.o.Materializer.Catalog().Version(), s.epoch(), q.IsolationLevel}
		session.refresh(view, s.o.Clock.Now())
	}
	s.shares.count(p, p.takesShare || p.turn == 0)
	f := newFetcher(ctx, s, q, session.fetchSet)
	if session.id != 0 {
		defer f.suspend()
	}
	if f.ahead { // what the client has read at another node may not have come here yet
		code := s.catchUp(ctx)
		if f.reopen(ctx); code != errcode.None {
			f.giveUp(code)
		}
	}
	p.fill(f)
	waits := !f.complete()
	if waits {
		p.awaitRecords(ctx, f)
	}
	p.endTurn(f)
	if _, fenced := s.o.Materializer.AccessFence(&caller); waits || fenced {
		if err := s.recheckFetch(ctx, p, f); err != nil {
			f.release()
			return nil, err
		}
	}
	s.shares.count(p, f.bytes >= leastFetchShare/2)
	if f.bytes == 0 {
		if back := s.sendBack(ctx, q); back != nil {
			f.release()
			return back, nil
		}
	}
	r.SessionID, r.Topics = session.id, f.response()
	p.sent = func() { // not before: while the client reads, both it and the sender need a processor
		q, scans := f.sequel()
		f.release()
		p.gatherAhead(ctx, s, q, scans)
	}
	s.metrics.fetched.Add(float64(f.bytes))
	return r, nil
}

// awaitRecords fills f until it is complete with current records, or MaxWait has passed.
func (p *peer) awaitRecords(ctx context.Context, f *fetcher) {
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

// recheckFetch removes the records on which the client has lost its privilege since its request.
func (s *Server) recheckFetch(ctx context.Context, p *peer, f *fetcher) error {
	caller, _ := identity.FromContext(ctx)
	if err := s.o.Materializer.AwaitAccess(ctx, s.o.Log, &caller); err != nil {
		return err
	}
	if s.tokenEnded(p) {
		return errTokenEnded
	}
	f.recheck(s.topicsFor(identity.NewContext(ctx, s.callerOf(p)), identity.Consume))
	return nil
}
