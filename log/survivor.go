package log

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/internal/replica"
	"kalamlog.dev/kalam/log/raftstore"
)

// Replayed is the log of a Survivor that has applied all that it had.
type Replayed struct {
	*Restoring
	Term uint64 // the highest of the former cluster
}

// Survivor is the log of a stopped node whose cluster has lost its majority. Not safe for
// concurrent use.
type Survivor struct {
	log         *Log
	substitutes map[GroupID]*Survivor // see Substitute
}

// OpenSurvivor locks and opens a data directory at its last checkpoint. Until Replay the node can
// still return to its cluster.
func OpenSurvivor(o Options) (*Survivor, error) {
	o.Offline = true
	if err := o.prepare(); err != nil {
		return nil, err
	}
	l := newLog(o)
	if err := l.openStorage(); err != nil {
		return nil, fmt.Errorf("open log in %s: %w", o.Dir, errors.Join(err, l.shut()))
	}
	return &Survivor{log: l}, nil
}

// Groups returns the number of groups, which Preview and Replay can increase.
func (s *Survivor) Groups() int { return s.log.Groups() }

// Close closes what is open. It is idempotent.
func (s *Survivor) Close() error { return s.log.Close() }

// Replay applies every entry of the Raft logs, and then removes the logs. Entries that are not known
// to be committed are included, because the lost leader may have acknowledged them. The caller
// continues as after Restoring.Load of each group, and finally writes an Identity without Recovery.
// An interrupted recovery is repeated from OpenSurvivor.
func (s *Survivor) Replay() (r Replayed, err error) {
	o := &s.log.options
	dir := filepath.Join(o.Dir, layout.RaftDir)
	if !s.replayed() {
		if err := s.replay(dir); err != nil {
			return r, fmt.Errorf("apply the raft log in %s: %w", dir, err)
		}
	}
	if err := datadir.Empty(vfs.Default, dir); err != nil {
		return r, fmt.Errorf("remove the raft log: %w", err)
	}
	r = Replayed{Restoring: &Restoring{log: s.log, inPlace: true}, Term: o.Identity.Recovery.Term}
	for i, g := range s.log.groups() {
		gap := Gap{After: g.replica.Checkpoint().Index}
		if gap.To, err = afterRestore(gap.After); err != nil {
			return r, err
		}
		gap.To = max(gap.To, g.replica.MinIndex())                                 // an interrupted recovery may have written more entries
		if first := r.groups[0].gap; gap.After == 0 && first.After >= restoreGap { // the lost group had that gap too
			gap.To = max(gap.To, first.To)
		}
		r.groups[i] = restored{gap: gap, next: gap.To}
	}
	return r, nil
}

func (s *Survivor) replayed() bool {
	r := s.log.options.Identity.Recovery
	return r != nil && r.Replayed
}

func (s *Survivor) mark(r datadir.Recovery) error {
	o := &s.log.options
	o.Identity.Recovery = &r
	return datadir.WriteIdentity(o.FS, o.Dir, o.Identity)
}

func (s *Survivor) replay(dir string) error {
	own := slices.DeleteFunc(s.log.groups().held(), func(g *group) bool { _, ok := s.substitutes[g.id]; return ok })
	term, err := s.readTails(dir, own, func() error { return s.mark(datadir.Recovery{}) }, func(r *replica.Replica, entries []entry.Committed) error {
		_, err := r.Apply(entries)
		return err
	})
	if err != nil {
		return err
	}
	for id, from := range s.substitutes {
		seen, err := s.substitute(id, from)
		if err != nil {
			return fmt.Errorf("replace group %d: %w", id, err)
		}
		term = max(term, seen)
	}
	if lacking := s.log.groups().set() &^ s.log.placement.Served(); lacking != 0 {
		return fmt.Errorf("this node lacks %s", lacking)
	}
	if err := s.log.groups().each(func(g *group) error { return g.replica.Sync() }); err != nil {
		return err
	}
	s.log.options.Identity.Placed = nil // it has all groups now
	return s.mark(datadir.Recovery{Replayed: true, Term: term})
}

// readTails calls begin once the Raft logs are known to be complete, and then apply with the entries
// that the states of the groups lack. It returns the highest term.
func (s *Survivor) readTails(dir string, groups groups, begin func() error, apply func(*replica.Replica, []entry.Committed) error) (term uint64, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("it cannot be read: %s", raftstore.PanicText(r))
		}
	}()
	logs, err := raftstore.OpenReader(dir, s.log.options.Identity.RaftReplica(), s.log.options.Logger)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, logs.Close()) }()
	tails := make([]raftstore.Tail, len(groups))
	for i, g := range groups {
		tails[i], err = logs.Tail(uint64(g.id), uint64(g.replica.Checkpoint().Index), uint64(g.replica.MinIndex()))
		if err != nil {
			return 0, fmt.Errorf("group %d: %w", g.id, err)
		}
		term = max(term, tails[i].Term)
	}
	if err := begin(); err != nil {
		return 0, err
	}
	for i, g := range groups {
		err := logs.ReadCommands(tails[i], func(c []entry.Committed) error { return apply(g.replica, c) })
		if err != nil {
			return 0, fmt.Errorf("group %d: %w", g.id, err)
		}
	}
	return term, nil
}

// Preview applies to the Folds what Replay would apply, and writes nothing to the segments. The
// Folds must not store their changes. Afterwards the Survivor can only be closed.
func (s *Survivor) Preview() error {
	if s.replayed() {
		return nil
	}
	dir := filepath.Join(s.log.options.Dir, layout.RaftDir)
	_, err := s.readTails(dir, s.log.groups().held(), func() error { return nil }, (*replica.Replica).Preview)
	if err != nil {
		return fmt.Errorf("read the raft log in %s: %w", dir, err)
	}
	return nil
}

// Check returns an error if changes of a partition that the last checkpoint has are missing or
// damaged. It must be called before Preview.
func (s *Survivor) Check(ctx context.Context, id Partition) error {
	p, err := s.log.groups().partition(id)
	if err != nil || p.End() == 0 {
		return err
	}
	if err := p.Load(); err != nil {
		return err
	}
	return s.log.Check(ctx, id)
}
