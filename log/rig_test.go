package log

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/metrics"
	"kalamlog.dev/kalam/log/internal/replica"
	"kalamlog.dev/kalam/log/internal/segment"
	"kalamlog.dev/kalam/log/internal/spool"
)

// rig is a replica without Raft. The entries stand for the Raft log, which never loses one.
type rig struct {
	fs      vfs.FS
	fold    *mapFold
	store   *segment.Store
	replica *replica.Replica
	failed  error
	freed   int64 // by rewriting batches
}

const (
	rigDir          = "data"
	rigSegmentBytes = 700
)

func openRig(fs vfs.FS) (_ *rig, err error) {
	r := &rig{fs: fs}
	m := metrics.New(nil)
	if err := fs.MkdirAll(rigDir, 0o755); err != nil {
		return nil, err
	}
	if err := durable.SyncDir(fs, ""); err != nil {
		return nil, err
	}
	r.fold = newMapFold(fs, fs.PathJoin(rigDir, "state.json"))
	r.replica, err = replica.Open(replica.Options{
		Group: firstGroup, FS: fs, Dir: rigDir, Fold: r.fold, SegmentBytes: rigSegmentBytes,
		Files: segment.FileLimits{Idle: 3, Max: 100}, Spools: spool.Limits{Large: 50, Earn: 100, Full: rigSegmentBytes},
		Failure: replica.NewFailure(func(err error) { r.failed = err }), Metrics: m, Clock: clock.System{}, Wrote: func(int64) {},
	})
	if err != nil {
		return nil, err
	}
	r.store = r.replica.Store
	return r, r.replica.RemoveReplaced()
}

func (r *rig) close() { r.replica.Close() }

// segmentPath returns the file of the segment of p that begins at base, below a data directory.
func segmentPath(dir string, p Partition, base Offset) string {
	return fmt.Sprintf("%s/segments/%d/%d/%020d.log", dir, p.Table, p.ID, base)
}

// script is a history: updates of entries, with what is done between them.
type script struct {
	updates [][]entry.Committed
	model   map[Partition][]string
	indexOf map[Partition][]Index // of each change
	starts  map[Partition][]cut   // in order
	packed  packedScript
	spools  bool // entries are proposed as by a node without peers
	// 's' sync, 'f' the Fold becomes durable on its own, 'r' read everything, else nothing
	after []byte
}

// cut is a deletion in a script.
type cut struct {
	Start
	by Index // the entry
}

// cutAt returns where p starts once the entry at applied is.
func (s *script) cutAt(p Partition, applied Index) Start {
	var start Start
	for _, c := range s.starts[p] {
		if c.by <= applied && c.Offset > start.Offset {
			start = c.Start
		}
	}
	return start
}

// makeScript returns a history of n updates to three partitions, and to two with batches that the
// others refer to.
func makeScript(rng *rand.Rand, n int) *script { return randomScript(rng, n, 0) }

// makeCutScript returns one in which prefixes are deleted too.
func makeCutScript(rng *rand.Rand, n int) *script { return randomScript(rng, n, 8) }

// randomScript makes about one of cutOneIn writes a deletion, none with 0.
func randomScript(rng *rand.Rand, n, cutOneIn int) *script {
	s := &script{model: map[Partition][]string{}, indexOf: map[Partition][]Index{}, starts: map[Partition][]cut{}}
	parts := []Partition{{Table: 1, ID: 0}, {Table: 1, ID: 1}, {Table: 2, ID: 0}}
	index := Index(0)
	for range n {
		var update []entry.Committed
		for range 1 + rng.IntN(3) {
			index += Index(1 + rng.IntN(3)) // Raft has entries of its own in between
			var batches [][]byte
			for range 1 + rng.IntN(3) {
				var writes []write
				for range rng.IntN(4) {
					if w, ok := s.packedWrite(rng, index, cutOneIn); ok {
						writes = append(writes, w)
						continue
					}
					p := parts[rng.IntN(len(parts))]
					if n := len(s.model[p]); n > 0 && cutOneIn > 0 && rng.IntN(cutOneIn) == 0 {
						writes = append(writes, s.cut(p, Offset(1+rng.IntN(n)), index))
						continue
					}
					data := fmt.Sprintf("%d:%d %s", index, len(s.model[p]), strings.Repeat("x", rng.IntN(120)))
					writes = append(writes, write{p, data})
					s.model[p] = append(s.model[p], data)
					s.indexOf[p] = append(s.indexOf[p], index)
				}
				batches = append(batches, batchOf(writes...))
			}
			update = append(update, entry.Committed{Index: index, Data: entry.Append(nil, int64(rng.IntN(1000)), batches)})
		}
		s.updates = append(s.updates, update)
		s.after = append(s.after, "....sfr"[rng.IntN(7)])
	}
	return s
}

// cut deletes what lies before offset from p.
func (s *script) cut(p Partition, offset Offset, by Index) write {
	start := Start{Offset: offset, Index: s.indexOf[p][offset-1]}
	s.starts[p] = append(s.starts[p], cut{start, by})
	return deletion(p, start)
}

// run applies what r lacks. It stops at the first error.
func (s *script) run(r *rig) error {
	var saved savedEntries
	for i, update := range s.updates {
		update = lacking(update, r.replica.Checkpoint().Index)
		if len(update) == 0 {
			continue
		}
		if s.spools {
			var err error
			if update, err = saved.commit(r, update, s.updates[i+1:]); err != nil {
				return err
			}
		}
		if _, err := r.replica.Apply(update); err != nil {
			return err
		}
		if err := s.between(r, s.after[i]); err != nil {
			return err
		}
	}
	return nil
}

func lacking(update []entry.Committed, have Index) []entry.Committed {
	for len(update) > 0 && update[0].Index <= have {
		update = update[1:]
	}
	return update
}

func (s *script) between(r *rig, what byte) error {
	switch what {
	case 's':
		r.store.SaveIndexes() // may fail: it is derived
		if err := r.replica.Sync(); err != nil {
			return err
		}
		return errors.Join(r.deletePrefixes(), r.rewriteBatches(), r.removeSpools())
	case 'f':
		return r.fold.Sync()
	case 'r':
		return s.verify(r)
	}
	return nil
}

// verify compares what r has published with the model.
func (s *script) verify(r *rig) error {
	applied := r.store.Applied()
	for id, want := range s.model {
		p, err := r.store.Partition(id)
		if err != nil {
			return err
		}
		n := 0
		for n < len(want) && s.indexOf[id][n] <= applied {
			n++
		}
		if end := p.End(); end != Offset(n) {
			return &mismatch{fmt.Sprintf("%v ends at %d, want %d at index %d", id, end, n, applied)}
		}
		start := s.cutAt(id, applied)
		if got := p.Start(); got != start {
			return &mismatch{fmt.Sprintf("%v starts at %+v, want %+v at index %d", id, got, start, applied)}
		}
		if start.Offset > 0 {
			if _, err := p.Scan(start.Offset-1, Offset(n)).Next(context.Background()); !problem.Is(err, problem.Trimmed) {
				return &mismatch{fmt.Sprintf("%v before its start %d: %v", id, start.Offset, err)}
			}
		}
		scan := p.Scan(start.Offset, Offset(n))
		for _, next := range []func(at int) ([]Record, error){
			func(at int) ([]Record, error) { return p.Read(Offset(at), 300) },
			func(int) ([]Record, error) { return scan.Next(context.Background()) },
		} {
			if err := s.compare(id, int(start.Offset), n, next); err != nil {
				return err
			}
		}
	}
	return nil
}

// compare compares the changes from at up to n with the model. next returns those from an offset on.
func (s *script) compare(id Partition, at, n int, next func(at int) ([]Record, error)) error {
	want := s.model[id]
	for at < n {
		records, err := next(at)
		if err != nil {
			return err
		}
		if len(records) == 0 {
			return &mismatch{fmt.Sprintf("%v has nothing at %d of %d", id, at, n)}
		}
		for _, rec := range records {
			first, behind := extent(&rec, at)
			if unpadded(rec.Data) != unpadded([]byte(want[at])) || rec.Offset != first || rec.Index != s.indexOf[id][at] {
				return &mismatch{fmt.Sprintf("%v offset %d: %d/%d %q, want %q", id, at, rec.Offset, rec.Index, rec.Data, want[at])}
			}
			at = behind
		}
	}
	return nil
}

// mismatch is an answer that differs from the model, as opposed to an error.
type mismatch struct{ what string }

func (m *mismatch) Error() string { return m.what }

// finish reopens what a crash or failure left in fs, checks what it says at once, applies the rest
// and checks again.
func (s *script) finish(fs vfs.FS) error {
	r, err := openRig(fs)
	if err != nil {
		return fmt.Errorf("reopen: %w", err)
	}
	defer r.close()
	if err := r.findLeftovers(); err != nil {
		return fmt.Errorf("delete what is left: %w", err)
	}
	if err := s.verify(r); err != nil {
		return fmt.Errorf("after reopening at %d: %w", r.replica.Checkpoint().Index, err)
	}
	if err := s.run(r); err != nil {
		return fmt.Errorf("apply the rest: %w", err)
	}
	if err := s.verify(r); err != nil {
		return fmt.Errorf("after applying the rest: %w", err)
	}
	if err := r.replica.Sync(); err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	return r.checkDeleted()
}

// deletePrefixes does what the maintenance does after a checkpoint.
func (r *rig) deletePrefixes() error {
	return r.replica.Cleaner.RemovePrefixes(r.replica.Durable(), fileio.NewRemovalBudget(clock.System{}, time.Hour))
}

// findLeftovers does what the maintenance does after a start.
func (r *rig) findLeftovers() error {
	if err := r.replica.Cleaner.QueueLeftovers(); err != nil {
		return err
	}
	return r.deletePrefixes()
}

// checkDeleted makes sure that no file is left that lies before its partition's start.
func (r *rig) checkDeleted() error {
	if err := r.deletePrefixes(); err != nil {
		return err
	}
	ids, err := r.store.Partitions()
	if err != nil {
		return err
	}
	for _, id := range ids {
		p, err := r.store.Partition(id)
		if err != nil {
			return err
		}
		names, err := r.fs.List(r.fs.PathDir(segmentPath(rigDir, id, 0)))
		if err != nil {
			return err
		}
		var bases []Offset
		for _, name := range names {
			if base, err := strconv.ParseUint(strings.TrimSuffix(name, ".log"), 10, 64); err == nil {
				bases = append(bases, Offset(base))
			}
		}
		slices.Sort(bases)
		start := p.Start().Offset
		for i, base := range bases {
			if end := append(bases, p.End())[i+1]; end <= start {
				return &mismatch{fmt.Sprintf("%v starts at %d and has a segment from %d to %d", id, start, base, end)}
			}
		}
	}
	return nil
}
