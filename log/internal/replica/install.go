package replica

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/internal/segment"
	"kalamlog.dev/kalam/log/internal/types"
)

// Restore is Install for a snapshot stream.
func (r *Replica) Restore(stream io.Reader, stop <-chan struct{}) error {
	in, fresh := bufio.NewReaderSize(stream, segment.ScanChunk), r.dir+layout.RestoreSuffix
	return r.Install(func() (string, io.Reader, error) { return fresh, in, r.Store.Receive(in, fresh, stop) }, stop)
}

// Install replaces everything by the directory of segments and the Fold's stream that source returns.
// The segments are exchanged first: if the node stops before the state is replaced, the old state
// finds the same changes in the new segments, and dragonboat installs the snapshot again. Until the
// new state is durable, a marker file explains why the state may be empty.
func (r *Replica) Install(source func() (segments string, state io.Reader, err error), stop <-chan struct{}) error {
	if err := r.failure.Err(); err != nil {
		return err
	}
	r.Cleaner.Hold() // a file that is deleted by name must not have been replaced
	fresh, state, err := source()
	if err == nil {
		err = r.install(fresh, state, stop)
	}
	r.Cleaner.Release()
	if err != nil && !errors.Is(err, types.ErrSnapshotStopped) {
		r.failure.Fail(fmt.Errorf("restore snapshot: %w", err))
	}
	return err
}

// install replaces the segments by those in fresh, and the state by the Fold's stream.
func (r *Replica) install(fresh string, state io.Reader, stop <-chan struct{}) error {
	r.changing.Lock()
	defer r.changing.Unlock()
	if err := r.Store.Exchange(fresh); err != nil {
		return err
	}
	c, err := r.fold.Restore(state, stop)
	if err != nil {
		return err
	}
	if least := r.Durable(); c.Index < least {
		return fmt.Errorf("the snapshot is of index %d, the state had %d before", c.Index, least)
	}
	r.metrics.Received.Inc() // before readers see the new replica
	if err := errors.Join(r.LoadGaps(), r.Store.EndInstall()); err != nil {
		return err
	}
	return r.adopt(c)
}

// adopt lets readers and the appender go on from a state that was installed.
func (r *Replica) adopt(c types.Checkpoint) error {
	r.required.Store(0)
	r.setCheckpoint(c)
	r.applying.Store(uint64(c.Index))
	r.appender = segment.NewAppender(r.Store)
	if err := r.Store.Reopen(); err != nil {
		return err
	}
	r.Store.SetApplied(c.Index)
	if err := r.Cleaner.QueueLeftovers(); err != nil {
		return err
	}
	if err := r.hideTrimmed(); err != nil {
		return err
	}
	r.Store.WakeAll()
	return r.progress.setApplied(c.Index)
}

// View is a replica between two updates.
type View struct {
	Index  types.Index
	fold   any
	Ranges []segment.Range
}

// NewView takes a view. No segment is removed until ReleaseView.
func (r *Replica) NewView() (*View, error) {
	if err := r.failure.Err(); err != nil {
		return nil, err
	}
	r.Cleaner.Hold()
	v, err := r.viewNow()
	if err != nil {
		r.Cleaner.Release()
	}
	return v, err
}

func (r *Replica) viewNow() (*View, error) {
	ranges, err := r.Store.Ranges()
	if err != nil {
		return nil, err
	}
	fold, err := r.fold.Prepare()
	if err != nil {
		return nil, fmt.Errorf("prepare snapshot: %w", err)
	}
	return &View{Index: r.Store.Applied(), fold: fold, Ranges: ranges}, nil
}

// ReleaseView ends what NewView began.
func (r *Replica) ReleaseView(v *View) error {
	defer r.Cleaner.Release()
	return r.fold.Release(v.fold)
}

// SaveState writes the Fold's stream of v, the same bytes each time.
func (r *Replica) SaveState(v *View, w io.Writer, stop <-chan struct{}) error {
	return r.fold.Save(v.fold, w, stop)
}
