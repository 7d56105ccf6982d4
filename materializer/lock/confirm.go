package lock

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Expectation is what apply must find for a commit that relies on locks. The zero value expects nothing.
type Expectation struct {
	Epoch     string // of the group of the commit, or ""
	Witnesses []catalog.Witness
}

// Checks returns the mutations that reject a commit to a group if e is not met.
func (e Expectation) Checks(c *catalog.Catalog, group log.GroupID) (checks []mutation.Mutation, _ error) {
	for _, w := range e.Witnesses {
		m, err := w.Mutation(c, mutation.Check)
		if err != nil {
			return nil, err
		}
		checks = append(checks, m)
	}
	if e.Epoch == "" {
		return checks, nil
	}
	m, err := catalog.LockEpoch(c, mutation.Check, group, e.Epoch)
	return append(checks, m), err
}

// Confirm checks that the servers still have the locks of the owner. It returns the epoch of the first
// group's server, or "".
func (o *Owner) Confirm(ctx context.Context) (epoch string, err error) {
	epochs, err := o.confirm(func(g log.GroupID) (Reply, error) { return o.askConfirm(ctx, g, false) })
	return epochs[firstGroup], err
}

// ConfirmCommit is Confirm before a commit to a group. It adds what that must expect to e.
func (o *Owner) ConfirmCommit(ctx context.Context, to log.GroupID, e *Expectation) error {
	options := o.manager.options.Load()
	spread := options.Spread()
	epochs, err := o.confirm(func(g log.GroupID) (Reply, error) {
		if !spread { // the locks may have spread meanwhile
			return o.askConfirm(ctx, g, options.Peers != nil && o.central && o.homes != log.GroupSet(0).With(to))
		}
		// Any epoch of a grant is safe. An old one may have been replaced because of another owner.
		if s := o.stakes[g]; s.epoch != "" && s.leader == o.manager.leader(g) && time.Since(s.asked) < renewInterval {
			return Reply{Epoch: s.epoch}, nil
		}
		return o.askConfirm(ctx, g, false)
	})
	if !spread {
		e.Epoch = cmp.Or(e.Epoch, epochs[firstGroup])
		return err
	}
	for _, home := range slices.Sorted(maps.Keys(epochs)) {
		if err == nil {
			err = o.manager.expect(ctx, home, epochs[home], to, e)
		}
	}
	return err
}

// confirm asks each server at which the owner has locks, and returns their epochs.
func (o *Owner) confirm(ask func(log.GroupID) (Reply, error)) (map[log.GroupID]string, error) {
	if o.lost || o.central && o.manager.options.Load().Spread() {
		return nil, ErrLost
	}
	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(o.stakes)), func(g log.GroupID) bool { return o.stakes[g].granted == 0 })
	replies, errs := make([]Reply, len(groups)), make([]error, len(groups))
	concurrently(groups, func(i int, g log.GroupID) { replies[i], errs[i] = ask(g) })
	epochs := make(map[log.GroupID]string, len(groups))
	for i, g := range groups {
		epochs[g] = replies[i].Epoch
	}
	return epochs, cmp.Or(errs...)
}

func (o *Owner) askConfirm(ctx context.Context, g log.GroupID, fresh bool) (Reply, error) {
	return o.manager.ask(ctx, Request{Op: opConfirm, Owner: o.identity, Group: g, Central: o.central, Fresh: fresh})
}

// ExpectAdvisory takes a result of Advisory.Confirm, and adds what a commit to a group must expect to e.
func (m *Manager) ExpectAdvisory(ctx context.Context, epoch string, to log.GroupID, e *Expectation) error {
	return m.expect(ctx, firstGroup, epoch, to, e)
}

// expect makes a commit to a group depend on an epoch of the server of home.
func (m *Manager) expect(ctx context.Context, home log.GroupID, epoch string, to log.GroupID, e *Expectation) error {
	if epoch == "" {
		return nil
	}
	if home == to || !m.options.Load().Spread() {
		e.Epoch = cmp.Or(e.Epoch, epoch)
		return nil
	}
	w, err := m.witness(ctx, home, epoch, to)
	if err == nil && !slices.Contains(e.Witnesses, w) {
		e.Witnesses = append(e.Witnesses, w)
	}
	return err
}

// Settled reports whether some groups have the same epochs as when an earlier result settle was obtained
// and then called. A commit can outlast its locks at the server of another group, if that server cannot
// reach its witness. The caller waits for such commits before it calls settle, and need not do so again
// until a server has lost locks.
func (m *Manager) Settled(groups log.GroupSet) (settled bool, settle func()) {
	o := m.options.Load()
	if !o.Spread() {
		return true, func() {}
	}
	epochs := []string{groups.String()}
	for g := range groups.All() {
		epochs = append(epochs, o.Epochs.Of(g))
	}
	last := m.settled.Load()
	return last != nil && slices.Equal(*last, epochs), func() { m.settled.Store(&epochs) }
}

// barrier returns when this node has applied any epoch that another server of a group has stored.
func (m *Manager) barrier(ctx context.Context, g log.GroupID) error {
	bounded, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	if _, err := m.options.Load().Log.BarrierOf(bounded, log.GroupSet(0).With(g)); err != nil {
		return cmp.Or[error](context.Cause(ctx), errNotLeader.Because(err))
	}
	return nil
}
