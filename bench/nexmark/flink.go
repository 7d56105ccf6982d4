package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"kalamlog.dev/kalam/test/nexmark"
)

// flinkSQL has the queries that need more than flinkDialect.
var flinkSQL = map[string]string{
	"q5": `WITH counts AS (
			SELECT auction, window_start, window_end, count(*) AS bids
			FROM HOP(TABLE bid, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND) GROUP BY auction, window_start, window_end)
		SELECT c.auction, c.bids
		FROM counts c JOIN (SELECT window_start, window_end, max(bids) AS bids FROM counts GROUP BY window_start, window_end) m
		ON m.window_start = c.window_start AND m.window_end = c.window_end AND m.bids = c.bids`,
	"q7": `SELECT b.auction, b.bidder, b.price, b.ts, b.extra
		FROM bid b JOIN (SELECT window_start, window_end, max(price) AS price` + tumble("bid") + `) m ON m.price = b.price
		WHERE b.ts BETWEEN m.window_start AND m.window_end`,
	"q8": `SELECT p.id, p.name, p.window_start
		FROM (SELECT id, name, window_start, window_end` + tumble("person") + `, id, name) p
		JOIN (SELECT seller, window_start, window_end` + tumble("auction") + `, seller) a
		ON a.seller = p.id AND a.window_start = p.window_start AND a.window_end = p.window_end`,
	"q11": `SELECT bidder, count(*), SESSION_START(ts, INTERVAL '10' SECOND), SESSION_END(ts, INTERVAL '10' SECOND)
		FROM bid GROUP BY bidder, SESSION(ts, INTERVAL '10' SECOND)`,
	"q12": `WITH arrivals AS (SELECT bidder, PROCTIME() AS ts FROM bid)
		SELECT bidder, count(*), window_start, window_end` + tumble("arrivals") + `, bidder`,
	"q13": `SELECT auction, bidder, price, ts, side_name(mod(auction, 10000)) FROM bid`,
	"q22": `SELECT auction, bidder, price, channel, split_index(url, '/', 3), split_index(url, '/', 4), split_index(url, '/', 5) FROM bid`,
}

var flinkDialect = strings.NewReplacer(
	"strftime", "date_format", "%Y-%m-%d", "yyyy-MM-dd", "%H:%M", "HH:mm", "TEXT", "STRING", "\n", " ", "\t", "",
)

func tumble(table string) string {
	return ` FROM TUMBLE(TABLE ` + table + `, DESCRIPTOR(ts), INTERVAL '10' SECOND) GROUP BY window_start, window_end`
}

// flink is a Java process that runs testdata/Flink.java.
type flink struct {
	dir string
	cmd *exec.Cmd
	in  io.Writer
	out io.Reader
}

func startFlink(ctx context.Context, classes, dir string) (f *flink, err error) {
	f = &flink{dir: dir}
	f.cmd = exec.CommandContext(ctx, "java", "-Xms3g", "-Xmx3g", "-XX:+UseParallelGC", "-Djava.io.tmpdir="+dir,
		"--add-opens=java.base/java.util=ALL-UNNAMED", "--add-opens=java.base/java.lang=ALL-UNNAMED",
		"-cp", classes+":"+classes+"/*", "Flink", dir)
	f.cmd.Stderr = os.Stderr
	f.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if f.in, err = f.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if f.out, err = f.cmd.StdoutPipe(); err != nil {
		return nil, err
	}
	return f, f.cmd.Start()
}

func (f *flink) stop() {
	_ = f.cmd.Process.Kill()
	_ = f.cmd.Wait()
}

// store writes the files of an input. Bids alternate between two files, one for each reader.
func (f *flink) store(input string, batches []nexmark.Batch) error {
	files := map[string][]byte{}
	bids := 0
	for _, b := range batches {
		part := 0
		if b.Table == "bid" {
			part = bids % 2
			bids++
		}
		path := filepath.Join(f.dir, input, b.Table, fmt.Sprintf("%d.csv", part))
		files[path] = append(files[path], b.CSV...)
	}
	for path, data := range files {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(path, data, 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (f *flink) run(q nexmark.Query, input string) (result, error) {
	output := filepath.Join(f.dir, "output")
	defer os.RemoveAll(output)
	fmt.Fprint(f.in, output, "\t")
	for name, columns := range nexmark.Tables {
		fmt.Fprintf(f.in, "CREATE TABLE %s (%s, WATERMARK FOR ts AS ts - INTERVAL '4' SECOND) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '%s')\t",
			name, flinkDialect.Replace(columns), filepath.Join(f.dir, input, name))
	}
	fmt.Fprintln(f.in, flinkDialect.Replace(cmp.Or(flinkSQL[q.Name], q.SQL)))
	var ms int64
	if _, err := fmt.Fscanln(f.out, &ms); err != nil {
		return result{}, fmt.Errorf("read Flink's reply: %w", err)
	}
	if ms < 0 {
		return result{}, errors.New("the Flink job failed")
	}
	r := result{took: time.Duration(ms) * time.Millisecond}
	committed, err := filepath.Glob(filepath.Join(output, "*", "part-*"))
	for _, path := range committed {
		changes, err := os.ReadFile(path)
		if err != nil {
			return r, err
		}
		r.rows += bytes.Count(changes, []byte("+I,")) - bytes.Count(changes, []byte("-D,"))
	}
	return r, err
}
