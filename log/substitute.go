package log

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/internal/replica"
	"kalamlog.dev/kalam/log/internal/segment"
)

// Substitute makes Replay discard what s has of a placed group, and copy the replica of another survivor
// instead. If from is nil, the group begins empty. from must stay open until then, and must not have been
// previewed. It is only read.
func (s *Survivor) Substitute(id GroupID, from *Survivor) {
	if s.substitutes == nil {
		s.substitutes = map[GroupID]*Survivor{}
	}
	s.substitutes[id] = from
}

// substitute replaces a group, and returns the highest term that the other survivor has seen in it. The
// identity has no replica of the group until Replay ends, so an interrupted recovery uses no partial copy.
func (s *Survivor) substitute(id GroupID, from *Survivor) (term uint64, _ error) {
	l, old := s.log, s.log.groups().get(id)
	if old == nil || id == firstGroup {
		return 0, errors.New("it is not a placed group")
	}
	l.options.Identity.Placed = withPlace(l.options.Identity.Placed, id, datadir.PlacedGroup{})
	if err := s.mark(datadir.Recovery{}); err != nil {
		return 0, err
	}
	old.incoming.Close()
	old.outgoing.Close()
	g, err := old.reopenEmpty()
	if err != nil {
		return 0, err
	}
	l.growth.publish(g)
	l.placement.setUse(g, true, true)
	if from == nil {
		return 0, nil
	}
	source := from.log.groups().in(GroupSet(0).With(id)).held()
	if len(source) == 0 {
		return 0, fmt.Errorf("%s has no replica of it", from.log.options.Dir)
	}
	if err := copyReplica(g.replica, source[0].replica); err != nil {
		return 0, err
	}
	return from.readTails(filepath.Join(from.log.options.Dir, layout.RaftDir), source, func() error { return nil },
		func(_ *replica.Replica, entries []entry.Committed) error {
			_, err := g.replica.Apply(entries)
			return err
		})
}

// copyReplica installs the last checkpoint of a replica that does not run in another.
func copyReplica(to, from *replica.Replica) error {
	if err := from.CheckComplete(); err != nil {
		return err
	}
	out, in := io.Pipe()
	var saving errgroup.Group
	saving.Go(func() error {
		err := saveReplica(in, from)
		in.CloseWithError(err)
		return err
	})
	err := to.Restore(out, nil)
	out.CloseWithError(err)
	return errors.Join(err, saving.Wait())
}

// saveReplica writes a snapshot stream.
func saveReplica(w io.Writer, r *replica.Replica) (err error) {
	v, err := r.NewView()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.ReleaseView(v)) }()
	out := bufio.NewWriterSize(w, segment.ScanChunk)
	_ = out.WriteByte(segment.SnapshotVersion) // Flush reports a failure
	for _, one := range v.Ranges {
		if err := r.Store.Save(out, one, nil); err != nil {
			return err
		}
	}
	_ = out.WriteByte(0)
	if err := r.SaveState(v, out, nil); err != nil {
		return err
	}
	return out.Flush()
}
