package log

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/seed"
)

// A scan gives what Read gives, wherever it begins and ends: within an entry, a chunk or a segment.
func TestScan(t *testing.T) {
	t.Parallel()
	const partitions, n = 2, 300
	rng := seed.Rand(t)
	o := testOptions(t.TempDir())
	o.SegmentBytes = 300 << 10
	l := openTestLog(t, o)
	writeRandomly(t, l, rand.New(rand.NewPCG(rng.Uint64(), 2)), 1, partitions, n)
	p := Partition{Table: 1, ID: 0}
	large := strings.Repeat("large", 20<<10)
	if _, err := l.Propose(testContext(t), batchOf(write{p, large}, write{p, large}, write{p, large}, write{p, "last"})); err != nil {
		t.Fatal(err)
	}
	all, err := l.Read(p, 0, 1<<30)
	if err != nil || len(all) != int(l.End(p)) {
		t.Fatalf("%d of %d records: %v", len(all), l.End(p), err)
	}
	for range 200 {
		from := rng.IntN(len(all))
		end := from + rng.IntN(len(all)-from+1)
		scan, err := l.Scan(p, Offset(from), Offset(end))
		if err != nil {
			t.Fatal(err)
		}
		for at := from; ; {
			records, err := scan.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if len(records) == 0 {
				if at != end {
					t.Fatalf("a scan from %d to %d ends at %d", from, end, at)
				}
				break
			}
			same := func(a, b Record) bool {
				return order(a, b) == 0 && a.Timestamp == b.Timestamp && string(a.Data) == string(b.Data)
			}
			if at+len(records) > end || !slices.EqualFunc(records, all[at:at+len(records)], same) {
				t.Fatalf("a scan from %d to %d has other records at %d", from, end, at)
			}
			at += len(records)
		}
	}
}

// A scan waits for changes that are not there yet, and ends with its table.
func TestScanWaits(t *testing.T) {
	t.Parallel()
	l := openTestLog(t, testOptions(t.TempDir()))
	p := Partition{Table: 1, ID: 0}
	scan, err := l.Scan(p, 0, 3)
	if err != nil {
		t.Fatal(err)
	}
	wrote := make(chan error)
	go func() {
		_, err := l.Propose(testContext(t), batchOf(write{p, "a"}, write{p, "b"}))
		wrote <- err
	}()
	records, err := scan.Next(testContext(t))
	if err != nil || len(records) != 2 || string(records[1].Data) != "b" {
		t.Errorf("%v: %v", records, err)
	}
	if err := <-wrote; err != nil {
		t.Fatal(err)
	}
	if err := l.Drop(p.Table); err != nil {
		t.Fatal(err)
	}
	if records, err := scan.Next(testContext(t)); !problem.Is(err, problem.Trimmed) {
		t.Errorf("of a dropped table: %v, %v", records, err)
	}
}

// What cannot be read is an error each time, and nothing behind it is returned in its place.
func TestScanSkipsNoDamage(t *testing.T) {
	t.Parallel()
	o := testOptions(t.TempDir())
	l := openTestLog(t, o)
	p := Partition{Table: 1, ID: 0}
	for _, v := range []string{"first", "second", "third"} {
		if _, err := l.Propose(testContext(t), batchOf(write{p, v})); err != nil {
			t.Fatal(err)
		}
	}
	files, err := filepath.Glob(filepath.Join(o.Dir, "segments", "1", "0", "*.log"))
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	data, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	data[bytes.Index(data, []byte("second"))] ^= 1
	if err := os.WriteFile(files[0], data, 0o600); err != nil {
		t.Fatal(err)
	}
	scan, err := l.Scan(p, 0, 3)
	if err != nil {
		t.Fatal(err)
	}
	if records, err := scan.Next(testContext(t)); err != nil || len(records) != 1 || string(records[0].Data) != "first" {
		t.Errorf("before the damage: %v, %v", records, err)
	}
	for range 2 {
		records, err := scan.Next(testContext(t))
		if _, ok := errors.AsType[*CorruptionError](err); !ok || len(records) > 0 {
			t.Errorf("at the damage: %v, %v", records, err)
		}
	}
}
