package log

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/raftstore"
)

// Recovery marks the Identity of a node that is being made the only member of a new cluster. Such a
// node must not start: it may have applied entries that its former cluster never committed.
type Recovery struct {
	Replayed bool   `json:"replayed,omitempty"` // the state has all that the Raft log had
	Term     uint64 `json:"term,omitempty"`     // the highest of the former cluster, if Replayed
}

// Recovered returns the identity that the node has as the only member of a new cluster. The replica
// keeps its number, which is part of its keys in Redis.
func (id Identity) Recovered(cluster string) Identity {
	id.Former, id.Cluster, id.Recovery = id.Cluster, cluster, nil
	id.Members, id.Voter = map[ReplicaID]string{id.Replica: id.Target}, true
	return id
}

// Replayed is the log of a Survivor that has applied all that it had.
type Replayed struct {
	*Restoring
	Gaps []Gap  // behind which the groups go on, from the first
	Term uint64 // the highest of the former cluster
}

// Survivor is the log of a stopped node whose cluster has lost its majority. Not safe for
// concurrent use.
type Survivor struct{ log *Log }

// OpenSurvivor locks and opens a data directory at its last checkpoint. Until Replay the node can
// still return to its cluster.
func OpenSurvivor(o Options) (*Survivor, error) {
	o.setDefaults()
	o.Offline = true
	if err := o.validate(); err != nil {
		return nil, err
	}
	l := &Log{options: o}
	if err := l.openStorage(); err != nil {
		return nil, fmt.Errorf("open log in %s: %w", o.Dir, errors.Join(err, l.shut()))
	}
	return &Survivor{log: l}, nil
}

// Close closes what is open. It is idempotent.
func (s *Survivor) Close() error { return s.log.Close() }

// Replay applies every entry of the Raft logs, and then removes the logs. Entries that are not known
// to be committed are included, because the lost leader may have acknowledged them. The caller
// continues as after Restoring.Load of each group, and finally writes an Identity without Recovery.
// An interrupted recovery is repeated from OpenSurvivor.
func (s *Survivor) Replay() (r Replayed, err error) {
	o := &s.log.options
	dir := filepath.Join(o.Dir, raftDir)
	if !s.replayed() {
		if err := s.replay(dir); err != nil {
			return r, fmt.Errorf("apply the raft log in %s: %w", dir, err)
		}
	}
	if err := errors.Join(os.RemoveAll(dir), durable.SyncDir(vfs.Default, o.Dir)); err != nil {
		return r, fmt.Errorf("remove the raft log: %w", err)
	}
	r = Replayed{Restoring: &Restoring{log: s.log, inPlace: true}, Term: o.Identity.Recovery.Term}
	for _, g := range s.log.groups {
		gap := Gap{After: g.replica.checkpoint.Index}
		if gap.To, err = afterRestore(gap.After); err != nil {
			return r, err
		}
		gap.To = max(gap.To, g.progress.last()) // an interrupted recovery may have written more entries
		r.groups, r.Gaps = append(r.groups, restored{gap: gap, next: gap.To}), append(r.Gaps, gap)
	}
	return r, nil
}

func (s *Survivor) replayed() bool {
	r := s.log.options.Identity.Recovery
	return r != nil && r.Replayed
}

func (s *Survivor) mark(r Recovery) error {
	o := &s.log.options
	o.Identity.Recovery = &r
	return WriteIdentity(o.Dir, o.Identity)
}

func (s *Survivor) replay(dir string) error {
	term, err := s.readTails(dir, func() error { return s.mark(Recovery{}) }, func(g *group, entries []committed) error {
		_, err := g.replica.apply(entries)
		return err
	})
	if err == nil {
		err = s.log.each(func(g *group) error { return g.replica.sync() })
	}
	if err != nil {
		return err
	}
	return s.mark(Recovery{Replayed: true, Term: term})
}

// readTails calls begin once the Raft logs are known to be complete, and then apply with the entries
// that each group's state lacks. It returns the highest term.
func (s *Survivor) readTails(dir string, begin func() error, apply func(*group, []committed) error) (term uint64, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("it cannot be read: %s", raftstore.PanicText(r))
		}
	}()
	logs, err := raftstore.OpenReader(dir, s.log.options.Identity.raftReplica(), s.log.options.Logger)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, logs.Close()) }()
	tails := make([]raftstore.Tail, len(s.log.groups))
	for i, g := range s.log.groups {
		tails[i], err = logs.Tail(uint64(g.id), uint64(g.replica.checkpoint.Index), uint64(g.progress.last()))
		if err != nil {
			return 0, fmt.Errorf("group %d: %w", g.id, err)
		}
		term = max(term, tails[i].Term)
	}
	if err := begin(); err != nil {
		return 0, err
	}
	for i, g := range s.log.groups {
		err := logs.ReadCommands(tails[i], func(c []raftstore.Command) error { return apply(g, committedOf(c)) })
		if err != nil {
			return 0, fmt.Errorf("group %d: %w", g.id, err)
		}
	}
	return term, nil
}

func committedOf(commands []raftstore.Command) []committed {
	entries := make([]committed, len(commands))
	for i, c := range commands {
		entries[i] = committed{index: Index(c.Index), data: c.Data}
	}
	return entries
}
