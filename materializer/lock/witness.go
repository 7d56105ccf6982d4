package lock

import (
	"context"
	"crypto/rand"
	"strconv"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/concurrent/longlock"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Witnesses stores the rows with which apply checks the locks of other groups; see DESIGN.md.
type Witnesses interface {
	// Add stores w, and then registers it in its home group. It fails with ErrLost if that has another epoch.
	Add(ctx context.Context, w catalog.Witness, epoch string) error
	// Registered lists the witnesses of a group that this node serves.
	Registered(home log.GroupID) ([]catalog.Witness, error)
	// Remove deletes w, and then its registration.
	Remove(ctx context.Context, w catalog.Witness) error
}

// witnessCache has the newest witness that this node has added for each pair of groups.
type witnessCache struct {
	mu    sync.Mutex
	pairs map[[2]log.GroupID]*cachedWitness
}

type cachedWitness struct {
	longlock.Mutex
	witness catalog.Witness
	epoch   string
}

func (c *witnessCache) of(home, in log.GroupID) *cachedWitness {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pairs == nil {
		c.pairs = map[[2]log.GroupID]*cachedWitness{}
	}
	pair := [2]log.GroupID{home, in}
	if c.pairs[pair] == nil {
		c.pairs[pair] = new(cachedWitness)
	}
	return c.pairs[pair]
}

// witness returns a row in one group that is removed before the locks of an epoch of another are granted again.
func (m *Manager) witness(ctx context.Context, home log.GroupID, epoch string, in log.GroupID) (none catalog.Witness, _ error) {
	if excludedBy(epoch).Has(in) {
		return none, ErrLost
	}
	bounded, cancel := context.WithTimeout(ctx, leaderWait) // includes the wait for other commits
	defer cancel()
	cached := m.witnesses.of(home, in)
	cached.Lock()
	defer cached.Unlock()
	if cached.epoch == epoch {
		return cached.witness, nil
	}
	w := catalog.Witness{Home: home, In: in, ID: rand.Text()}
	switch err := m.options.Load().Witnesses.Add(bounded, w, epoch); {
	case err == nil:
		cached.witness, cached.epoch = w, epoch
		return w, nil
	case ctx.Err() != nil:
		return none, context.Cause(ctx)
	case problem.Is(err, problem.Serialization):
		return none, ErrLost
	default:
		return none, errNotLeader.Because(err)
	}
}

// removeWitnesses removes the witnesses of the group of s that lie in some others. It returns the groups that
// have not answered in time.
func (s *server) removeWitnesses(ctx context.Context, in log.GroupSet) (silent log.GroupSet, _ error) {
	all, err := s.Witnesses.Registered(s.group)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait/2)
	defer cancel()
	var mu sync.Mutex
	concurrently(all, func(_ int, w catalog.Witness) {
		if in.Has(w.In) && s.Witnesses.Remove(ctx, w) != nil {
			mu.Lock()
			defer mu.Unlock()
			silent = silent.With(w.In)
		}
	})
	return silent, nil
}

// watchExcluded stops s when one of the excluded groups answers again. Its owners may have read that group
// before a former holder's commit arrived there, so they must lose their locks.
func (s *server) watchExcluded(ctx context.Context) {
	for clock.Sleep(ctx, renewInterval) {
		excluded := log.GroupSet(s.excluded.Load())
		if excluded == 0 {
			continue
		}
		if silent, err := s.removeWitnesses(ctx, excluded); err == nil && silent != excluded {
			s.stop()
		}
	}
}

// newEpochExcluding returns a random epoch whose locks protect no commit to some groups.
func newEpochExcluding(groups log.GroupSet) string {
	if groups == 0 {
		return rand.Text()
	}
	return rand.Text() + "-" + strconv.FormatUint(uint64(groups), 16)
}

func excludedBy(epoch string) log.GroupSet {
	_, suffix, _ := strings.Cut(epoch, "-")
	groups, _ := strconv.ParseUint(suffix, 16, 64) // 0 without a suffix
	return log.GroupSet(groups)
}
