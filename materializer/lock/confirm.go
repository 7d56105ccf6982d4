package lock

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/log"
)

// Confirm checks that the servers still have the locks of the owner. It returns the epoch of the first
// group's server, or "".
func (o *Owner) Confirm(ctx context.Context) (epoch string, err error) {
	return o.confirm(firstGroup, func(g log.GroupID) (Reply, error) { return o.askConfirm(ctx, g, false) })
}

// ConfirmCommit is Confirm before a commit to a group. It returns the epoch that the commit must expect, or
// "" if it need not expect one. Apply cannot check the epochs of other groups, so their servers prove with
// a barrier that they have not been replaced.
func (o *Owner) ConfirmCommit(ctx context.Context, to log.GroupID) (epoch string, err error) {
	if options := o.manager.options.Load(); !options.Spread() {
		fresh := options.Peers != nil && o.central && o.homes != log.GroupSet(0).With(to) // the locks may have spread
		return o.confirm(firstGroup, func(g log.GroupID) (Reply, error) { return o.askConfirm(ctx, g, fresh) })
	}
	return o.confirm(to, func(g log.GroupID) (Reply, error) {
		// Any epoch of a grant is safe. An old one may have been replaced because of another owner.
		if s := o.stakes[g]; g == to && s.epoch != "" && s.leader == o.manager.leader(g) && time.Since(s.asked) < renewInterval {
			return Reply{Epoch: s.epoch}, nil
		}
		return o.askConfirm(ctx, g, g != to)
	})
}

// confirm asks each server at which the owner has locks, and returns the epoch of one of them.
func (o *Owner) confirm(of log.GroupID, ask func(log.GroupID) (Reply, error)) (epoch string, _ error) {
	if o.lost || o.central && o.manager.options.Load().Spread() {
		return "", ErrLost
	}
	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(o.stakes)), func(g log.GroupID) bool { return o.stakes[g].granted == 0 })
	errs := make([]error, len(groups))
	concurrently(groups, func(i int, g log.GroupID) {
		reply, err := ask(g)
		if errs[i] = err; g == of {
			epoch = reply.Epoch
		}
	})
	return epoch, cmp.Or(errs...)
}

func (o *Owner) askConfirm(ctx context.Context, g log.GroupID, fresh bool) (Reply, error) {
	return o.manager.ask(ctx, Request{Op: opConfirm, Owner: o.identity, Group: g, Central: o.central, Fresh: fresh})
}

// AdvisoryEpoch takes a result of Advisory.Confirm, and returns the epoch that a commit to a group must
// expect, or "". If that group does not store the epoch, it checks it after a barrier instead.
func (m *Manager) AdvisoryEpoch(ctx context.Context, epoch string, to log.GroupID) (string, error) {
	o := m.options.Load()
	if epoch == "" || to == firstGroup || !o.Spread() {
		return epoch, nil
	}
	if err := m.barrier(ctx, firstGroup); err != nil || o.Epochs.Is(log.CatalogGroup, epoch) {
		return "", err
	}
	return "", ErrLost
}

// Settled reports whether some groups have the same epochs as when an earlier result settle was obtained
// and then called. A commit can outlast its locks at the server of another group. The caller waits for
// such commits before it calls settle, and need not do so again until a server has lost locks.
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
