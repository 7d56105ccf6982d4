package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

const (
	// cutAttempts bounds the search for shares that agree. The first cutCopyAttempts also wait for the
	// copies of definitions; see copyAttempts.
	cutAttempts     = 200
	cutCopyAttempts = 20
	// Every renewAllEvery attempts, all shares are taken at once. Groups whose fences keep requiring each
	// other would otherwise overtake each other forever.
	renewAllEvery = 3
)

// cut is a share of every Raft group, at positions that agree. See "Placed groups" in DESIGN.md.
type cut struct {
	server            *Server
	probe, allowStale bool
	stale             bool // this node cannot catch up

	session *session // of own; nil for a probe
	own     *share
	others  [log.MaxGroups + 1]*share // by group

	at, needs log.Position // of all shares
}

// take replaces the shares that are behind until all agree. After an error, it keeps nothing.
func (c *cut) take(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			for _, s := range c.others {
				s.close()
			}
			err = errors.Join(err, c.session.end())
		}
	}()
	behind := firstGroups(c.server.o.Log.Groups())
	for attempt := 1; ; attempt++ {
		if err := c.renew(ctx, behind); err != nil {
			return err
		}
		if behind, err = c.behind(attempt <= cutCopyAttempts); err != nil || behind == 0 {
			return err
		}
		if attempt == cutAttempts {
			return problem.New(problem.Overloaded, "the nodes cannot take a consistent backup, because they lag in %s", behind).WithHint("retry")
		}
		if attempt%renewAllEvery == 0 {
			behind = firstGroups(c.own.About.Groups)
			if !clock.Sleep(ctx, viewPause) {
				return context.Cause(ctx)
			}
		}
	}
}

// firstGroups returns the groups of a cluster that has n. As in wire.Backup, 0 means 1.
func firstGroups(n int) log.GroupSet { return 1<<max(n, 1) - 1 }

// renew takes new shares of some groups, all at the same time.
func (c *cut) renew(ctx context.Context, groups log.GroupSet) error {
	served := c.server.o.Log.Placement().Served()
	renewing, ctx := errgroup.WithContext(ctx)
	for g := range (groups &^ served).All() {
		c.others[g].close()
		c.others[g] = nil
		after := log.GroupSet(0).With(g).Of(c.needs)
		renewing.Go(func() (err error) {
			c.others[g], err = c.server.askForShare(ctx, g, shareRequest{After: after.String(), Probe: c.probe, Stale: c.stale})
			return err
		})
	}
	if groups&served != 0 {
		renewing.Go(func() error { return c.renewOwn(ctx) })
	}
	return renewing.Wait()
}

func (c *cut) renewOwn(ctx context.Context) (err error) {
	if c.own != nil && !c.stale { // another node's share may depend on entries that are not applied here
		if err := c.server.o.Log.NewCatchUp().Wait(ctx); err != nil {
			return err
		}
	}
	if err := c.session.end(); err != nil {
		return err
	}
	c.session, c.own, err = c.server.pinShare(ctx, log.AllGroups, c.probe, c.allowStale)
	return err
}

// behind returns the groups that have no share, or whose share lacks what another one depends on.
func (c *cut) behind(awaitCopies bool) (behind log.GroupSet, _ error) {
	all := firstGroups(c.own.About.Groups)
	behind, c.at, c.needs = all, log.Position{}, log.Position{}
	shares := []*share{c.own}
	for g, s := range c.others {
		switch {
		case s == nil:
		case s.Groups&(all&^c.own.Groups) == 0: // it is here now, or newer than the catalog
			s.close()
			c.others[g] = nil
		default:
			shares = append(shares, s)
		}
	}
	if c.own.Groups == all { // consistentView has checked them
		var err error
		c.at, err = log.ParsePosition(c.own.Position)
		return 0, err
	}
	for _, s := range shares {
		at, errAt := log.ParsePosition(s.Position)
		needs, errNeeds := log.ParsePosition(s.Needs)
		if err := errors.Join(errAt, errNeeds); err != nil {
			return 0, err
		}
		c.at, c.needs, behind = c.at.Max(at), c.needs.Max(needs), behind&^s.Groups
	}
	for _, s := range shares {
		if s.Definitions > c.own.Definitions {
			behind |= log.CatalogGroup
		} else if s.Definitions < c.own.Definitions && awaitCopies {
			behind |= s.Groups
		}
	}
	for need := range c.needs.All() {
		switch {
		case c.at.Covers(log.PositionOf(need)), c.own.About.Stale && c.own.Groups.Has(need.Group):
		case all.Has(need.Group):
			behind = behind.With(need.Group)
		default:
			behind |= log.CatalogGroup
		}
	}
	return behind, nil
}

// join adds the shares of the other nodes to the session of this one, and returns it.
func (c *cut) join() *session {
	s := c.session
	s.about.Position = c.at.String()
	for _, other := range c.others {
		if other == nil {
			continue
		}
		s.release = append(s.release, func() error { other.close(); return nil })
		s.about.Term, s.about.FeatureVersion = max(s.about.Term, other.About.Term), max(s.about.FeatureVersion, other.About.FeatureVersion)
		s.about.Parts = append(s.about.Parts, other.About.Parts...)
		for _, p := range other.About.Parts {
			s.elsewhere[p.Name] = other
		}
	}
	slices.SortStableFunc(s.about.Parts, func(a, b wire.BackupPart) int { return cmp.Compare(rankOf(a), rankOf(b)) })
	return s
}

// rankOf orders the parts: the log, the states, and the data files.
func rankOf(p wire.BackupPart) int {
	switch {
	case strings.HasPrefix(p.Name, logFolder+"/"):
		return 0
	case isState(p.Name):
		return 1
	}
	return 2
}
