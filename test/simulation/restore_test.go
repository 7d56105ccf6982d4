package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/subscribe"
	"kalamlog.dev/kalam/subscribe/event"
)

// savedBackup is a backup on the real disk.
type savedBackup struct {
	dir          string
	acknowledged log.Position // before it began
}

func saveBackup(ctx context.Context, p *process, rng *rand.Rand) error {
	r := p.node.round
	saved := &savedBackup{dir: filepath.Join(r.dir, fmt.Sprint("backup", rng.Uint64()))}
	for _, t := range r.tables {
		saved.acknowledged = saved.acknowledged.Max(t.acknowledged())
	}
	client := backup.Client{URL: "http://backup.invalid", HTTP: &http.Client{Transport: backupRoutes{p.backups}}, Out: io.Discard}
	about, err := client.Fetch(ctx, saved.dir)
	if err != nil {
		return err
	}
	if at, _ := log.ParsePosition(about.Position); !at.Covers(saved.acknowledged) {
		return fmt.Errorf("its position is %s, but %s was acknowledged before", about.Position, saved.acknowledged)
	}
	r.backup = saved
	return nil
}

// backupRoutes answers the requests of a backup.Client without a connection.
type backupRoutes struct{ server *backup.Server }

func (b backupRoutes) RoundTrip(q *http.Request) (*http.Response, error) {
	id, name, _ := strings.Cut(strings.TrimPrefix(q.URL.Path, "/v1/backup/"), "/")
	w := httptest.NewRecorder()
	var about wire.Backup
	var err error
	switch {
	case q.Method == http.MethodPost:
		about, err = b.server.Begin(q.Context(), false)
	case q.Method == http.MethodDelete:
		err = b.server.End(id)
	case name == "":
		about, err = b.server.Describe(id)
	default:
		return b.part(q.Context(), id, name)
	}
	if err == nil {
		err = json.NewEncoder(w).Encode(about)
	}
	if err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func (b backupRoutes) part(ctx context.Context, id, name string) (*http.Response, error) {
	part, err := b.server.Part(ctx, id, name)
	if err != nil {
		return nil, err
	}
	defer part.Close()
	w := httptest.NewRecorder()
	sum, err := part.Send(ctx, w)
	if err != nil {
		return nil, err
	}
	reply := w.Result()
	reply.Trailer = http.Header{}
	reply.Trailer.Set(wire.BackupSumTrailer, sum)
	return reply, nil
}

// restore starts a new cluster of one node from the backup, and takes the model back to it.
func (r *round) restore() {
	d, err := r.restoredDisk()
	r.violate("restore the backup", err)
	r.stopCluster()
	r.nodes, r.layout.voters, r.restored = nil, 1, true
	r.startRaft()
	r.addNode(founder, d)
	for _, t := range r.tables {
		t.trimmed.Store(true)
		r.insist("read the restored table "+t.name, func(ctx context.Context) error {
			c, err := r.allNodes()[0].readLatest(ctx, t.allRows())
			if err != nil {
				return err
			}
			for owner, h := range t.histories {
				version, err := h.find(c[owner], r.backup.acknowledged, maps.Clone)
				if err != nil {
					return fmt.Errorf("owner %d: %w", owner, err)
				}
				h.rewind(version)
			}
			return nil
		})
	}
	r.count("restores", 1)
}

// restoredDisk restores the backup on the real disk, and copies the result into memory.
func (r *round) restoredDisk() (*disk, error) {
	dir, d := filepath.Join(r.dir, "restored"), newDisk()
	_, err := backup.Restore(r.life, r.backup.dir, backup.Target{
		Dir: dir, Node: 1, SegmentBytes: r.layout.segmentBytes, Logger: r.logger, MaxFeature: feature.Latest,
		State: func(initial, groups int) materializer.Options { return stateOptions(vfs.Default, dir, initial, groups) },
	})
	if err == nil {
		_, err = vfs.Clone(vfs.Default, d, dir, r.dataDir())
	}
	return d, err
}

// TestPositionLostWithinALargeTransaction restores a backup that was made between two steps of a
// large transaction. The restore finishes it, so its span includes all positions that were lost.
// They must not be mistaken for the position before the transaction.
func TestPositionLostWithinALargeTransaction(t *testing.T) {
	play(t, soloLayout, func(r *round) {
		shared, subscribers := r.tables[0], r.newSubscribers()
		r.backUpWithinLargeInsert(shared)
		r.load(subscribers, 2*time.Second)
		lost := shared.acknowledged()
		r.restore()
		r.insist("use a lost position", func(ctx context.Context) error {
			return r.allNodes()[0].ask(ctx, func(ctx context.Context, p *process) error { return useLost(ctx, p, lost) })
		})
		r.load(subscribers, time.Second)
	})
}

func (r *round) backUpWithinLargeInsert(t *table) {
	w := newWriter(r, 0)
	defer together(r.life, func(context.Context) {
		ids := make([]int64, keys)
		for i := range ids {
			ids[i] = int64(i + 1)
		}
		insert := w.next(t)
		insert.insert(w.rng, ids, bulkyPad)
		w.commit(insert)
	})()
	r.insist("back up within the transaction", func(ctx context.Context) error {
		return r.allNodes()[0].ask(ctx, func(ctx context.Context, p *process) error {
			stored, err := p.state.Catalog().Table("default", t.name)
			if err != nil {
				return err
			}
			if p.state.Readiness().WasWhole(stored.ID, p.log.Position()) {
				return errNotYet
			}
			return saveBackup(ctx, p, w.rng)
		})
	})
}

// useLost checks that the position of a lost write resets a live query, and is refused by AS OF.
func useLost(ctx context.Context, p *process, lost log.Position) error {
	for _, sql := range []string{"SELECT id FROM t_shared", "SELECT count(*) FROM t_shared"} {
		live, err := p.registry.Subscribe(ctx, subscribe.Request{SQL: sql, From: &lost})
		if err != nil {
			return err
		}
		defer live.Close()
		var types []event.Type
		for !slices.Contains(types, event.Ready) {
			d, err := live.Next(ctx)
			if err != nil {
				return err
			}
			for _, e := range d.Events {
				types = append(types, e.Type)
			}
		}
		if !slices.Contains(types, event.Reset) {
			return fmt.Errorf("%s gives %v, without a reset", sql, types)
		}
	}
	sql := fmt.Sprintf("SELECT count(*) FROM t_shared AS OF POSITION '%s'", lost)
	if err := p.engine.Run(ctx, query.Request{SQL: sql}, new(answer)); !problem.Is(err, problem.Trimmed) {
		return fmt.Errorf("%s gives the error %v", sql, err) //nolint:errorlint // it may be nil
	}
	return nil
}
