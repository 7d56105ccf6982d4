package subscribe

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/groupscope"
)

// openLocal starts all members in this registry. None has sent events yet.
func (s *movingSet) openLocal() {
	queries := make([]SetQuery, len(s.members))
	for i, m := range s.members {
		queries[i] = s.registry.localQuery(m.resumes, func(context.Context) (Request, error) { return m.prepare() })
	}
	s.parts, s.local, s.moved = []*setPart{{members: s.members}}, s.registry.NewSet(s.ctx, queries), true
}

// openParts divides the members into as few parts as it easily can, and starts them.
func (s *movingSet) openParts(ctx context.Context) error {
	select {
	case <-s.prepared:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	r := s.registry
	var all log.GroupSet
	for _, m := range s.members {
		if q, err := m.prepare(); err == nil && !m.ended {
			m.groups |= r.estimateGroups(&q)
			all |= m.groups
		}
	}
	if !s.moved && r.log.Placement().Require(all) == nil {
		s.openLocal()
		return nil
	}
	caller, _ := identity.FromContext(s.ctx)
	for _, m := range s.members {
		if err := s.assign(m, caller); err != nil {
			s.remove(m, err)
		}
	}
	s.frames, s.login = make(chan frame), loginOf(caller)
	for _, p := range s.parts {
		p.link = r.dial(caller, p.groups, p.order(), s.moved, s.frames)
	}
	s.moved = true
	return nil
}

// assign adds a member to a part, unless it has ended.
func (s *movingSet) assign(m *movingMember, caller identity.Caller) error {
	r := s.registry
	q, err := m.prepare()
	if m.ended || err != nil {
		return err
	}
	if m.standIn == nil {
		if m.standIn, err = r.openStandIn(m.ctx, caller, q, s.wake); err != nil {
			return err
		}
	}
	i := slices.IndexFunc(s.parts, func(p *setPart) bool { return p.groups == m.groups || r.areTogether(p.groups|m.groups) })
	if i < 0 {
		i, s.parts = len(s.parts), append(s.parts, new(setPart))
	}
	p := s.parts[i]
	p.members, p.groups = append(p.members, m), p.groups|m.groups
	return nil
}

func (p *setPart) order() *order {
	o := &order{Set: true}
	for _, m := range p.members {
		q := m.standIn.request.ordered(m.standIn.entry.Key)
		q.continueAt(m.at, m.partial)
		if q.Resumes = m.resumes || m.at != ""; m.at != "" {
			q.Token = ""
		}
		o.Queries = append(o.Queries, q)
	}
	return o
}

// openStandIn adds a subscription without events for a member that runs on a host. It can be listed, killed
// and renewed, and signals wake when it ends or its caller changes.
func (r *Registry) openStandIn(ctx context.Context, caller identity.Caller, q Request, wake chan struct{}) (*Subscription, error) {
	if err := q.check(); err != nil {
		return nil, err
	}
	s := r.newSubscription(ctx, q, caller.Name)
	s.entry.SQL, s.entry.Options.Translated, s.entry.Options.ViewZone = q.SQL, q.Translated, q.ViewZone
	s.setProducer(s.newRemote(caller, wake))
	if _, err := r.add(ctx, s); err != nil {
		s.producer().Close()
		return nil, err
	}
	s.producer().CatchUp()
	s.checkTranslation(r.options.Materializer.Catalog())
	return s, nil
}

// estimateGroups returns the groups that a query probably needs. A host reports any others.
func (r *Registry) estimateGroups(q *Request) log.GroupSet {
	piece, err := parse.SubscribedQuery(q.SQL)
	if err != nil {
		return 0
	}
	groups := groupscope.OfStatement(r.options.Materializer, nil, piece, []string{q.namespace()})()
	if _, err := r.log.Placement().NodesWith(groups); groups == log.AllGroups || problem.Is(err, problem.Unsupported) {
		groups = 0 // there may be too many
	}
	return groups | q.Requires
}

// areTogether reports whether a node that responds serves all of some groups.
func (r *Registry) areTogether(groups log.GroupSet) bool {
	placement := r.log.Placement()
	nodes, err := placement.NodesWith(groups)
	if err != nil {
		return false
	}
	for id := range (groups & placement.Placed()).All() {
		if report, _ := placement.ReportOf(nodes[0], id); !report.Served {
			return false
		}
	}
	return true
}
