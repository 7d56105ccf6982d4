package loader

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

type writerFunc func([]byte)

func (f writerFunc) Write(p []byte) (int, error) {
	f(p)
	return len(p), nil
}

// inferenceWork returns how many bytes the first pass reads of a CSV, and how often it allocates.
func inferenceWork(t *testing.T, rows int) (size, read int, allocations float64) {
	t.Helper()
	var text strings.Builder
	text.WriteString("id,name,price,day,at,ok,note\n")
	for i := range rows {
		fmt.Fprintf(&text, "%d,Müller %d,%d.25,2024-01-%02d,2024-02-01 10:00:%02d,true,\"a, b\"\n", i, i, i, 1+i%28, i%60)
	}
	f, err := openFile("-", strings.NewReader(text.String()))
	if err != nil {
		t.Fatal(err)
	}
	defer f.close()
	f.format, f.packed = tabular.FormatCSV, &compression{open: func(in *io.SectionReader) (io.ReadCloser, error) {
		return io.NopCloser(io.TeeReader(in, writerFunc(func(p []byte) { read += len(p) }))), nil
	}}
	allocations = testing.AllocsPerRun(1, func() {
		read = 0
		j := &job{Loader: &Loader{}}
		if _, err := j.study(t.Context(), f); err != nil || len(j.hashes) != rows {
			t.Fatalf("%d rows, error %v", len(j.hashes), err)
		}
	})
	return text.Len(), read, allocations
}

// Inference reads each row once, and does not try types by conversions that fail: each of these
// would allocate an error. The test is not parallel, because it counts the allocations of the process.
func TestInferenceDoesLittleWorkForEachRow(t *testing.T) {
	suite.Long(t)
	const rows = 35_000 // more than sampleBytes
	size, read, allocations := inferenceWork(t, rows)
	size2, read2, allocations2 := inferenceWork(t, 2*rows)
	if passes := float64(read2-read) / float64(size2-size); passes > 1.1 {
		t.Errorf("a further row is read %.1f times", passes)
	}
	if each := (allocations2 - allocations) / rows; each > 7 {
		t.Errorf("a further row of 7 cells takes %.1f allocations", each)
	}
}

func TestPrintedTimeIncludesTheFirstPass(t *testing.T) {
	t.Parallel()
	f, now := newFakeTable(t, "n BIGINT"), time.Unix(0, 0)
	var out strings.Builder
	l := &Loader{Options: Options{Table: "t"}, StateDir: f.dir, Out: &out, Now: func() time.Time { return now }}
	l.URL, l.HTTP = "http://kalam.invalid", &http.Client{Transport: f}
	l.Stdin = io.TeeReader(iotest.OneByteReader(strings.NewReader("n\n1\n")), writerFunc(func([]byte) { now = now.Add(time.Second) }))
	if err := l.File(t.Context(), "-"); err != nil || !strings.Contains(out.String(), "1 row in 4s") {
		t.Errorf("error %v, output:\n%s", err, &out)
	}
}
