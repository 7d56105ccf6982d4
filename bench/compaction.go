package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/test/process"
)

// The compacted table has so many rows, each in so many versions.
const (
	compactedRows     = 500_000
	compactedVersions = 5
)

const (
	compactedData = "compacted" // the server's data directory
	groupByShop   = `SELECT shop, sum(amount) FROM facts GROUP BY shop`
)

// compaction measures a much-updated table while it is compacted, purged and moved to S3.
func (b *bench) compaction(ctx context.Context) error {
	s, err := process.Start(ctx, process.Options{Binary: b.binary, Data: filepath.Join(b.dir, compactedData), Env: []string{"AWS_EC2_METADATA_DISABLED=true"}})
	if err != nil {
		return err
	}
	defer s.Kill()
	if err := loadVersions(ctx, s); err != nil {
		return err
	}
	time.Sleep(2 * b.each) // the state store sorts its files
	if err := b.groupFacts(ctx, s, "before compaction"); err != nil {
		return err
	}
	if err := b.duringJob(ctx, s, "compaction", `ALTER TABLE facts SET (history = '1s')`); err != nil {
		return err
	}
	if err := awaitStored(ctx, s, compactedRows); err != nil {
		return err
	}
	if err := b.groupFacts(ctx, s, "after compaction"); err != nil {
		return err
	}
	if err := b.duringJob(ctx, s, "purge", `PURGE FROM facts WHERE id = 7`); err != nil {
		return err
	}
	return b.remoteFacts(ctx, s)
}

// duringJob compares the latency of another table's writer before and during the job that a
// statement causes. It polls the job by key, because a scan of system.jobs would delay the writer.
func (b *bench) duringJob(ctx context.Context, s *process.Server, what, sql string) error {
	if _, err := s.SQL(ctx, "DROP TABLE IF EXISTS other; CREATE TABLE other"+facts); err != nil {
		return err
	}
	during := b.otherWriter(s)
	if err := during("before "+what, func() error { time.Sleep(b.each); return nil }); err != nil {
		return err
	}
	_, err := s.SQL(ctx, sql)
	var jobs []wire.Result
	for err == nil && (jobs == nil || len(jobs[0].Rows) == 0) {
		time.Sleep(50 * time.Millisecond)
		jobs, err = s.SQL(ctx, `SELECT id FROM system.jobs WHERE kind <> 'flush' AND state = 'running'`)
	}
	if err != nil {
		return err
	}
	err = during(what, func() error {
		return awaitTrue(ctx, s, `SELECT state = 'completed' FROM system.jobs WHERE id = $1`, jobs[0].Rows[0][0])
	})
	b.ratio("p99 during "+what+" over idle", "other writer, "+what+", p99 ms", "other writer, before "+what+", p99 ms", "at most 1.3")
	return err
}

// remoteFacts moves the table to SeaweedFS, and queries it with a warm and a cold cache.
func (b *bench) remoteFacts(ctx context.Context, s *process.Server) error {
	dir, err := os.MkdirTemp(b.dir, "s3")
	if err != nil {
		return err
	}
	store, err := s3test.Launch(ctx, dir)
	if err != nil {
		return err
	}
	defer store.Close()
	if _, err := s.SQL(ctx, s3test.CreateStorage("lake", store.Endpoint, "bench")); err != nil {
		return err
	}
	if err := b.duringJob(ctx, s, "move to S3", `ALTER TABLE facts SET (storage = 'lake')`); err != nil {
		return err
	}
	if err := b.groupFacts(ctx, s, "from S3, warm cache"); err != nil {
		return err
	}
	t, err := closedLoop(ctx, 1, b.each, func(int, int) error {
		if err := os.RemoveAll(filepath.Join(b.dir, compactedData, "cache", "data")); err != nil {
			return err
		}
		_, err := s.SQL(ctx, groupByShop)
		return err
	})
	if err == nil {
		b.report("GROUP BY from S3, cold cache, ms", t.at(.5), "%.1f", t.at(.5))
	}
	return err
}

// loadVersions writes and flushes all versions of the rows.
func loadVersions(ctx context.Context, s *process.Server) error {
	_, err := s.SQL(ctx, "CREATE TABLE facts"+facts)
	for version := 1; err == nil && version <= compactedVersions; version++ {
		for at := 0; err == nil && at < compactedRows; at += 50_000 {
			_, err = s.SQL(ctx, fmt.Sprintf(`INSERT OR REPLACE INTO facts (id, shop, amount)
				SELECT range, hash(range) %% 1000, hash(range + %d) %% 100000 FROM range(%d, %d)`, version, at, at+50_000))
		}
		if err == nil {
			_, err = s.SQL(ctx, `FLUSH TABLE facts`)
		}
		if err == nil {
			err = awaitStored(ctx, s, version*compactedRows)
		}
	}
	return err
}

const factFiles = ` FROM system.data_files JOIN system.tables ON id = table_id WHERE name = 'facts'`

// groupFacts reports the time of a GROUP BY and the size of the files.
func (b *bench) groupFacts(ctx context.Context, s *process.Server, state string) error {
	t, err := closedLoop(ctx, 1, b.each, func(int, int) error {
		_, err := s.SQL(ctx, groupByShop)
		return err
	})
	if err != nil {
		return err
	}
	size, err := s.SQL(ctx, `SELECT round(sum(bytes) / 1e6, 1)`+factFiles)
	if err == nil {
		b.report("GROUP BY "+state+", ms", t.at(.5), "%.1f   (%s MB of files)", t.at(.5), size[0].Rows[0][0])
	}
	return err
}

func awaitStored(ctx context.Context, s *process.Server, rows int) error {
	return awaitTrue(ctx, s, fmt.Sprint(`SELECT sum(rows) = `, rows, factFiles))
}

// awaitTrue repeats a query until it returns true.
func awaitTrue(ctx context.Context, s *process.Server, sql string, params ...any) error {
	for {
		results, err := s.SQL(ctx, sql, params...)
		if err != nil || string(results[0].Rows[0][0]) == "true" {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}
