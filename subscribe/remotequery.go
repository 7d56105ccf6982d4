package subscribe

import (
	"cmp"
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/proxy"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/read/freshness"
	"kalamlog.dev/kalam/subscribe/event"
)

// remoteQuery is the producer of a query that runs on another node, its host. The host applies the rights of
// the caller, and this node keeps the stored entry.
type remoteQuery struct {
	sub         *Subscription
	caller      *callers.Caller
	callerIsOwn bool          // caller is not shared with other subscriptions
	wake        chan struct{} // the caller has changed, or the subscription has ended; capacity 1

	groups       log.GroupSet
	readsHistory bool

	link    *link // nil: the next call of Advance opens one
	frames  chan frame
	login   string // with which link was opened
	held    *frame // received, but not yet passed on
	repeats bool   // the next Subscribed event repeats one that the subscriber has
}

func (s *Subscription) newRemote(caller identity.Caller, wake chan struct{}) *remoteQuery {
	p := &remoteQuery{sub: s, caller: s.sharedCaller, wake: wake}
	if p.caller == nil {
		p.caller, p.callerIsOwn = s.registry.Callers().Watch(caller), true
	}
	return p
}

// openRemote opens s as a remoteQuery. After an error, nothing remains open.
func (s *Subscription) openRemote(ctx context.Context, caller identity.Caller, groups log.GroupSet) error {
	p := s.newRemote(caller, make(chan struct{}, 1))
	p.groups = groups
	var f frame
	for again := false; f.greeting == nil; again = true {
		p.dial(s.request.ordered(s.entry.Key), again)
		select {
		case f = <-p.frames:
		case <-ctx.Done():
			f.err = context.Cause(ctx)
		case <-s.registry.running.Done():
			f.err = event.ShuttingDown()
		}
		if _, lost := log.GroupsElsewhere(f.err); f.err != nil && !lost {
			p.Close()
			return f.err
		}
	}
	f.greeting.describe(s.entry, &s.request)
	p.greet(f.greeting)
	s.setProducer(p)
	return nil
}

func (p *remoteQuery) dial(q orderedQuery, again bool) {
	caller := p.caller.Caller()
	p.frames, p.login = make(chan frame), loginOf(caller)
	p.link = p.sub.registry.dial(caller, p.groups, &order{Queries: []orderedQuery{q}}, again, p.frames)
}

// loginOf identifies the credentials of a caller. A host follows changes of privileges by itself.
func loginOf(c identity.Caller) string {
	return proxy.EncodeCaller(identity.Caller{Name: c.Name, Login: c.Login})
}

func (p *remoteQuery) greet(g *greeting) {
	s := p.sub
	p.link.pulled, p.groups, p.readsHistory = false, g.groups, g.ReadsHistory
	if start, err := log.ParsePosition(g.Start); err == nil && s.resumesAt() == "" {
		if s.began = start; start.Tag() != 0 {
			s.entry.StartAt(start)
		}
	}
}

// Advance returns without events if it is interrupted.
func (p *remoteQuery) Advance(ctx context.Context) error {
	err := p.advance(ctx)
	if errors.Is(err, errStale) {
		return nil
	}
	if missing, lost := log.GroupsElsewhere(err); lost {
		p.disconnect()
		if _, apart := p.sub.registry.log.Placement().NodesWith(p.groups | missing); apart != nil && missing != 0 {
			p.groups = 0 // the query may have moved to another table
		}
		p.groups |= missing
		return nil
	}
	return err
}

func (p *remoteQuery) advance(ctx context.Context) error {
	select {
	case <-p.wake:
		p.followLogin()
	default:
	}
	if p.link == nil {
		p.reconnect()
	}
	if p.held == nil {
		p.link.pull(p.sub.pullKind)
		select {
		case f := <-p.frames:
			p.held, p.link.pulled = &f, false
		case <-p.wake:
			p.followLogin()
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return p.pass(ctx)
}

// followLogin makes the query continue with renewed credentials.
func (p *remoteQuery) followLogin() {
	if loginOf(p.caller.Caller()) != p.login {
		p.disconnect()
	}
}

// reconnect continues the query after the events that Next has returned.
func (p *remoteQuery) reconnect() {
	s := p.sub
	q := s.request.ordered(s.entry.Key)
	q.continueAt(s.resumesAt(), s.told.partial)
	q.Continues = q.Continues && !p.readsHistory
	if s.told.ready {
		q.Token = ""
	}
	p.repeats = s.told.columns != 0
	p.dial(q, true)
}

// pass handles the held frame.
func (p *remoteQuery) pass(ctx context.Context) error {
	s, f := p.sub, p.held
	if s.request.dependsOnCatalog() { // the host may have seen a change that ends the query
		if err := s.registry.log.Wait(ctx, f.catalog); err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		s.checkTranslation(s.registry.options.Materializer.Catalog())
	}
	p.held = nil
	if f.greeting != nil {
		p.greet(f.greeting)
	}
	for i := 0; i < len(f.events) && !s.life.HasEnded(); i++ {
		e := &f.events[i]
		if e.Type == event.Failed {
			return e.Problem
		}
		if p.isNews(e) {
			s.out.Batch().Add(e)
		}
	}
	return f.err
}

// isNews hides the beginning of a link that continues another one. It may change e.
func (p *remoteQuery) isNews(e *event.Event) bool {
	told := &p.sub.told
	switch {
	case e.Type == event.Subscribed && p.repeats:
		p.repeats = false
		return told.reviseSubscribed(e)
	case e.Type == event.Reset:
		told.ready = false
	case e.Type == event.Ready && told.ready:
		e.Type = event.Progress
	}
	return true
}

func (p *remoteQuery) disconnect() {
	if p.link != nil {
		p.link.cancel()
	}
	p.link, p.held = nil, nil
}

func (p *remoteQuery) signal() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// CallerChanged implements callers.Follower.
func (p *remoteQuery) CallerChanged(ended *problem.Error) {
	if ended != nil {
		p.sub.life.Dismiss(ended)
	}
	p.signal()
}

func (p *remoteQuery) Close() {
	p.disconnect()
	p.caller.Unfollow(p)
	if p.callerIsOwn {
		p.caller.Close()
	}
	p.signal()
}

func (p *remoteQuery) TablePart(at log.Position) log.Position {
	if table := p.sub.entry.Table; table != 0 {
		return p.sub.registry.log.TablePart(table, at)
	}
	return at
}

func (p *remoteQuery) Caller() *callers.Caller                     { return p.caller }
func (p *remoteQuery) FollowCaller(context.Context)                { p.caller.Follow(p) }
func (p *remoteQuery) CatchUp()                                    { p.CallerChanged(p.caller.Ended()) }
func (*remoteQuery) ResumePosition(sent log.Position) log.Position { return sent }
func (p *remoteQuery) Covers(at log.Position) bool {
	return p.sub.entry.Sent().Covers(p.TablePart(at))
}

// The host follows the catalog, and runs sets.

func (*remoteQuery) FollowCatalog(*catalog.Catalog)               {}
func (*remoteQuery) Relations(*catalog.Catalog) []freshness.Name  { return nil }
func (*remoteQuery) AppendTables(ids []log.TableID) []log.TableID { return ids }
func (*remoteQuery) IsAt(log.Position) bool                       { return false }
func (*remoteQuery) IsWhole(log.Position) bool                    { return false }
func (*remoteQuery) Pin(log.Position)                             {}
func (*remoteQuery) ReadBy() log.Position                         { return log.Position{} }
