package main

import (
	"context"
	"crypto/sha512"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"kalamlog.dev/kalam/test/process"
)

// expiringPipeline keeps events, windows and joined pairs for a few seconds.
const expiringPipeline = `
	CREATE TABLE clicks (visitor BIGINT, page BIGINT, url TEXT, ts TIMESTAMPTZ DEFAULT now()) WITH (type = 'stream', ttl = '5s');
	CREATE MATERIALIZED VIEW visitors WITH (lateness = '1s', ttl = '5s', history = '5s') AS
		SELECT time_bucket(INTERVAL '1 second', ts) AS second, page, count(DISTINCT visitor) AS visitors FROM clicks GROUP BY 1, 2;
	CREATE MATERIALIZED VIEW steps WITH (lateness = '1s', ttl = '5s') AS
		SELECT a.page, b.page AS next FROM clicks a JOIN clicks b
		ON a.visitor = b.visitor AND b.ts > a.ts AND b.ts <= a.ts + INTERVAL '1 second'`

// lateness reports state and disk under a steady stream of 1,000 events per second. Expired data files
// are deleted after ten minutes, and a file of the Raft log is full after seven, so only a longer run
// shows the level of the disk.
func (b *bench) lateness(ctx context.Context) error {
	data := filepath.Join(b.dir, "lateness")
	s, err := process.Start(ctx, process.Options{Binary: b.binary, Data: data, Env: []string{"KALAM_FLUSH_INTERVAL=5s"}})
	if err != nil {
		return err
	}
	defer s.Kill()
	if _, err := s.SQL(ctx, expiringPipeline); err != nil {
		return err
	}
	const batch = 250
	c, events, pace := newClient(s.URL), 0, time.NewTicker(time.Second/4)
	defer pace.Stop()
	for range 10 {
		for began := time.Now(); time.Since(began) < 2*b.each; <-pace.C {
			var body []byte
			for range batch {
				events++
				url := sha512.Sum512(fmt.Append(nil, events))
				body = fmt.Appendf(body, `{"visitor":%d,"page":%d,"url":"/%x"}`+"\n", events/(2*batch)*batch+events%batch, events%20, url)
			}
			if err := c.post("/v1/tables/default/clicks/rows", body); err != nil {
				return err
			}
		}
		if err := b.reportLevel(ctx, s, data, events); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) reportLevel(ctx context.Context, s *process.Server, data string, events int) error {
	results, err := s.SQL(ctx, "SELECT sum(state_entries)::INT, sum(late_events)::INT FROM system.materialized_views")
	if err != nil {
		return err
	}
	var mib [4]float64
	for i, part := range []string{"state", "segments", "raft", ""} {
		if mib[i], err = directoryMiB(filepath.Join(data, part)); err != nil {
			return err
		}
	}
	row := results[0].Rows[0]
	b.report(fmt.Sprintf("%d events, MiB on disk", events), mib[3], "%.1f (state %.1f, log %.1f, Raft %.1f), %s state entries, %s late",
		mib[3], mib[0], mib[1], mib[2], row[0], row[1])
	return nil
}

// directoryMiB returns the size of the files in a directory that is in use.
func directoryMiB(dir string) (mib float64, err error) {
	err = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil {
			mib += float64(info.Size()) / (1 << 20)
		}
		return err
	})
	return mib, err
}
