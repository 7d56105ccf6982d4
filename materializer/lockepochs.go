package materializer

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/storage"
)

// lockEpochs implements lock.Epochs and lock.Witnesses.
type lockEpochs struct {
	state  *Materializer
	writer *Writer
}

func (e lockEpochs) Store(ctx context.Context, in log.GroupSet, epoch string) error {
	for g := range in.All() {
		if in == log.AllGroups && int(g) > e.state.Catalog().Groups() { // the first write may reveal further groups
			break
		}
		if err := e.write(ctx, mutation.Upsert, g, epoch); err != nil {
			return err
		}
	}
	return nil
}

func (e lockEpochs) Extend(ctx context.Context, epoch string) error {
	for _, g := range e.state.Catalog().AddedGroups() {
		if _, err := e.read(g.ID); problem.Is(err, problem.KeyNotFound) {
			if err := e.write(ctx, mutation.Insert, g.ID, epoch); err != nil {
				return err
			}
		}
	}
	return nil
}

func (e lockEpochs) Is(in log.GroupSet, epoch string) bool {
	c := e.state.Catalog()
	for g := 1; g <= c.Groups(); g++ {
		if !in.Has(log.GroupID(g)) {
			continue
		}
		stored, err := e.read(log.GroupID(g))
		if stored != epoch && (g <= c.InitialGroups() || !problem.Is(err, problem.KeyNotFound)) {
			return false
		}
	}
	return true
}

func (e lockEpochs) Of(g log.GroupID) string {
	epoch, _ := e.read(g) // a group that has none, or is unreadable, has ""
	return epoch
}

func (e lockEpochs) write(ctx context.Context, op mutation.Op, g log.GroupID, epoch string) error {
	c := e.state.Catalog()
	if int(g) > c.Groups() {
		return log.Elsewhere(log.GroupSet(0).With(g))
	}
	m, err := catalog.LockEpoch(c, op, g, epoch)
	if err != nil {
		return err
	}
	return e.propose(ctx, m)
}

func (e lockEpochs) propose(ctx context.Context, ms ...mutation.Mutation) error {
	_, err := e.writer.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: ms, Propose: log.ProposeOptions{FreesSpace: true}})
	return err
}

func (e lockEpochs) read(g log.GroupID) (string, error) {
	c := e.state.Catalog()
	m, err := catalog.LockEpoch(c, mutation.Check, g, "")
	if err != nil {
		return "", err
	}
	r, _, err := e.state.Row(c.TableByID(catalog.SystemCluster), m.Partition.ID, m.Key)
	if err != nil {
		return "", err
	}
	return r.Row.Column(1).Str(), nil
}

func (e lockEpochs) Add(ctx context.Context, w catalog.Witness, epoch string) error {
	c := e.state.Catalog()
	store, err1 := w.Mutation(c, mutation.Upsert)
	expect, err2 := catalog.LockEpoch(c, mutation.Check, w.Home, epoch)
	register, err3 := w.Registration(c, mutation.Upsert)
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	if err := e.propose(ctx, store); err != nil {
		return err
	}
	err := e.propose(ctx, expect, register)
	if _, refused := errors.AsType[*rejection.Refusal](err); refused {
		_ = e.Remove(ctx, w) // no commit expects it
		return lock.ErrLost
	}
	return err
}

func (e lockEpochs) Registered(home log.GroupID) (all []catalog.Witness, _ error) {
	v, err := e.state.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	for r, err := range v.Scan(v.catalog.TableByID(catalog.SystemCluster), log.PartitionID(home-1), storage.Range{}) {
		if err != nil {
			return nil, err
		}
		if w, ok := catalog.RegisteredWitness(r.Row.Column(0).Str()); ok {
			all = append(all, w)
		}
	}
	return all, nil
}

func (e lockEpochs) Remove(ctx context.Context, w catalog.Witness) error {
	c := e.state.Catalog()
	remove, err1 := w.Mutation(c, mutation.Remove)
	unregister, err2 := w.Registration(c, mutation.Remove)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if int(w.In) <= c.Groups() { // a restore can lack the group
		if err := e.propose(ctx, remove); err != nil {
			return err
		}
	}
	return e.propose(ctx, unregister)
}
