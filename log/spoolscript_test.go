package log

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/spool"
)

// withSpools has the batches of s written ahead, and adds some that are refused.
func (s *script) withSpools(rng *rand.Rand) *script {
	s.spools = true
	for _, update := range s.updates {
		for i := range update {
			var e entry.Entry
			if entry.Decode(update[i].Data, &e) == nil && rng.IntN(8) == 0 {
				refused := batchOf(write{Partition{Table: 1, ID: FirstBatches + PartitionID(rng.IntN(batchParts))}, "refuse" + strings.Repeat("!", rng.IntN(100))})
				update[i].Data = entry.Append(nil, e.Timestamp, slices.Insert(e.Batches, rng.IntN(len(e.Batches)+1), refused))
			}
		}
	}
	return s
}

// savedEntries are those that a run has proposed. Their stubs lie in files too, where a restart finds
// them as in Raft's log.
type savedEntries map[Index][]byte

// commit returns what Raft has of an update. The next one is proposed before this one is applied.
func (s *savedEntries) commit(r *rig, update []entry.Committed, later [][]entry.Committed) (saved []entry.Committed, err error) {
	if *s == nil {
		*s = savedEntries{}
	}
	for _, e := range slices.Concat(update, slices.Concat(later[:min(1, len(later))]...)) {
		if (*s)[e.Index] == nil {
			if (*s)[e.Index], err = r.propose(e); err != nil {
				return nil, err
			}
		}
		saved = append(saved, entry.Committed{Index: e.Index, Data: (*s)[e.Index]})
	}
	return saved[:len(update)], nil
}

// propose returns the stub that an earlier run has saved of c, or does what the proposer does.
func (r *rig) propose(c entry.Committed) ([]byte, error) {
	path := r.fs.PathJoin(rigDir, "stub"+strconv.Itoa(int(c.Index)))
	data, err := fileio.ReadFile(r.fs, path)
	if !oserror.IsNotExist(err) {
		return data, err
	}
	var decoded entry.Entry
	if err := entry.Decode(c.Data, &decoded); err != nil {
		return nil, err
	}
	e := r.replica.Spooler.Place(decoded.Batches)
	if e.Entry = c.Data; len(e.Places) == 0 {
		return c.Data, nil
	}
	if data = r.replica.Spooler.Write(e); r.failed != nil {
		return nil, r.failed
	}
	return data, fileio.ReplaceFile(r.fs, path, slices.Clone(data)) // a vfs.File may modify what it writes
}

// removeSpools does what the maintenance does when Raft's log is compacted as far as it can be.
func (r *rig) removeSpools() error {
	r.replica.Spooler.CompactedTo(r.replica.Durable())
	return r.replica.Spooler.Remove(fileio.NewRemovalBudget(clock.System{}, time.Hour))
}

// The crash tests rest on it that their scripts fill spools, guess wrongly and remove spools.
func TestScriptsUseSpools(t *testing.T) {
	t.Parallel()
	r, err := openRig(vfs.NewMem())
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	rng := seed.Rand(t)
	s := makeScript(rng, 300).withSpools(rng)
	for i := range s.after {
		s.after[i] = '.'
	}
	if err := s.run(r); err != nil {
		t.Fatal(err)
	}
	if err := s.verify(r); err != nil {
		t.Fatal(err)
	}
	all := readSpools(t, r.fs, rigDir)
	filled := slices.ContainsFunc(all, func(data []byte) bool { return !hasMissedPlace(data) && len(data) >= rigSegmentBytes })
	if missed := slices.ContainsFunc(all, hasMissedPlace); !filled || !missed {
		t.Errorf("of %d spools some are filled: %v, some missed: %v", len(all), filled, missed)
	}
	if err := s.between(r, 's'); err != nil {
		t.Fatal(err)
	}
	if left, err := r.fs.List(rigDir + "/spools"); len(left) > 0 || err != nil {
		t.Errorf("spools %v are left: %v", left, err)
	}
	if err := s.verify(r); err != nil {
		t.Fatal(err)
	}
}

func TestPowerLossAtEveryOperationWithSpools(t *testing.T) {
	suite.Exhaustive(t)
	t.Parallel()
	rng := seed.Rand(t)
	losePowerEverywhere(t, makeCutScript(rng, 12).withSpools(rng), rng)
}

func TestFailureOfEveryOperationWithSpools(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	rng := seed.Rand(t)
	failEverywhere(t, makeCutScript(rng, 10).withSpools(rng), rng)
}

// A spool ends a segment that has room. A restart from a checkpoint just there goes on in that segment:
// the spool's other name must not come back, in the middle of it, with the next loss of power.
func TestSegmentOfASpoolStaysRemoved(t *testing.T) {
	t.Parallel()
	fs, large := vfs.NewCrashableMem(), strings.Repeat("x", 100)
	var entries []entry.Committed
	for i, batch := range []string{"small", large, "later"} {
		entries = append(entries, entry.Committed{Index: Index(i + 1), Data: entry.Append(nil, 0, [][]byte{batchOf(write{largeBatches, batch})})})
	}
	run := func(fs vfs.FS, life func(r *rig) error) {
		r, err := openRig(fs)
		if err == nil {
			defer r.close()
			err = life(r)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	apply := func(r *rig, update ...entry.Committed) error {
		saved, err := new(savedEntries).commit(r, update, nil)
		if err == nil {
			_, err = r.replica.Apply(saved)
		}
		return err
	}
	run(fs, func(r *rig) error {
		return errors.Join(apply(r, entries[0]), r.replica.Sync(), apply(r, entries[1]), r.store.Sync())
	})
	run(fs, func(r *rig) error { return errors.Join(apply(r, entries[1:]...), r.replica.Sync()) })
	run(fs.CrashClone(vfs.CrashCloneCfg{}), func(r *rig) error {
		p, err := r.store.Partition(largeBatches)
		if err == nil {
			_, err = p.Read(2, 1000)
		}
		return err
	})
}

// A spool stays while an entry with a place in it is on its way, and until Raft's log has given that up.
func TestSpoolStaysWhileItIsNeeded(t *testing.T) {
	t.Parallel()
	r, err := openRig(vfs.NewMem())
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	s := r.replica.Spooler
	propose := func() (spool.Spooled, []byte) {
		payloads := [][]byte{batchOf(write{largeBatches, strings.Repeat("x", 100)})}
		e := s.Place(payloads)
		e.Entry = entry.Append(nil, 0, payloads)
		return e, s.Write(e)
	}
	left := func(when string, compacted Index, want int) {
		s.CompactedTo(compacted)
		err := s.Remove(fileio.NewRemovalBudget(clock.System{}, time.Hour))
		if names, _ := r.fs.List(rigDir + "/spools"); len(names) != want || err != nil {
			t.Errorf("%s: spools %v, %v", when, names, err)
		}
	}
	_, stub := propose()
	left("before it is applied", 4, 1)
	if _, err := r.replica.Apply([]entry.Committed{{Index: 7, Data: stub}}); err != nil {
		t.Fatal(err)
	}
	left("while Raft's log has it", 6, 1)
	left("after that", 7, 0)
	dropped, _ := propose()
	left("before Raft drops another", 7, 1)
	s.Withdraw(dropped)
	left("after that", 7, 0)
}
