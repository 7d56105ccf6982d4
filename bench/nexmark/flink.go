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

// runFiles runs q on an input that store has written.
func (f *flink) runFiles(q nexmark.Query, input string) (result, error) {
	defer os.RemoveAll(f.output())
	f.submit("files", q, func(table string) string {
		return fmt.Sprintf("'connector' = 'filesystem', 'path' = '%s'", filepath.Join(f.dir, input, table))
	})
	ms, err := f.reply()
	if err != nil {
		return result{}, err
	}
	return f.result(time.Duration(ms) * time.Millisecond)
}

// kafkaSource has the options of a table that ends at given offsets. The broker answers a fetch as
// soon as it has events, so the short wait only speeds up the start and the end of the job.
const kafkaSource = `'connector' = 'kafka', 'properties.bootstrap.servers' = '%s', 'topic' = '%s', ` +
	`'scan.startup.mode' = 'specific-offsets', 'scan.startup.specific-offsets' = '%s', ` +
	`'scan.bounded.mode' = 'specific-offsets', 'scan.bounded.specific-offsets' = '%s', ` +
	`'scan.topic-partition-discovery.interval' = '0', 'properties.fetch.max.wait.ms' = '100'`

// runKafka starts q, and then sends it the batches through k.
func (f *flink) runKafka(ctx context.Context, q nexmark.Query, k *kafka, batches []nexmark.Batch) (result, error) {
	defer os.RemoveAll(f.output())
	l := k.prepare(batches)
	f.submit("kafka", q, func(table string) string {
		return fmt.Sprintf(kafkaSource, k.broker.Address, table, k.ends[table], l.ends[table])
	})
	if _, err := f.reply(); err != nil {
		return result{}, err
	}
	began := time.Now()
	if err := k.produce(ctx, l); err != nil {
		f.stop() // the job would wait forever
		return result{}, err
	}
	checkpointed, err := f.reply()
	if err != nil {
		return result{}, err
	}
	read, err := f.reply()
	if err != nil {
		return result{}, err
	}
	if sent := countEvents(batches); int(read) != sent {
		return result{}, fmt.Errorf("the Flink job read %d of %d events", read, sent)
	}
	return f.result(time.UnixMilli(checkpointed).Sub(began))
}

// submit starts a job. The function source returns the connector options of a table.
func (f *flink) submit(mode string, q nexmark.Query, source func(table string) string) {
	fmt.Fprint(f.in, mode, "\t", f.output(), "\t")
	for name, columns := range nexmark.Tables {
		fmt.Fprintf(f.in, "CREATE TABLE %s (%s, WATERMARK FOR ts AS ts - INTERVAL '4' SECOND) WITH ('format' = 'csv', %s)\t",
			name, flinkDialect.Replace(columns), source(name))
	}
	fmt.Fprintln(f.in, flinkDialect.Replace(cmp.Or(flinkSQL[q.Name], q.SQL)))
}

func (f *flink) reply() (n int64, err error) {
	if _, err := fmt.Fscanln(f.out, &n); err != nil {
		return 0, fmt.Errorf("read Flink's reply: %w", err)
	}
	if n < 0 {
		return 0, errors.New("the Flink job failed")
	}
	return n, nil
}

func (f *flink) output() string { return filepath.Join(f.dir, "output") }

// result counts the rows in the files that the job has committed.
func (f *flink) result(took time.Duration) (result, error) {
	r := result{took: took}
	committed, err := filepath.Glob(filepath.Join(f.output(), "*", "part-*"))
	for _, path := range committed {
		changes, err := os.ReadFile(path)
		if err != nil {
			return r, err
		}
		r.rows += bytes.Count(changes, []byte("+I,")) - bytes.Count(changes, []byte("-D,"))
	}
	return r, err
}
