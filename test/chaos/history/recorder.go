package history

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// Recorder records the history of a run in memory and in a directory. It is safe for concurrent
// use.
type Recorder struct {
	dir   string
	began time.Time

	mu     sync.Mutex
	files  map[string]*file
	ops    []*Op
	trails []*Trail
	acked  map[string]int64 // start time of the latest acknowledged write, by table
	err    error            // first error
}

type file struct {
	f *os.File
	w *bufio.Writer
}

// NewRecorder returns a Recorder that writes to files in dir, which must exist. It starts the clock
// of the run.
func NewRecorder(dir string) *Recorder {
	return &Recorder{dir: dir, began: time.Now(), files: map[string]*file{}, acked: map[string]int64{}}
}

// Now returns the nanoseconds since the start of the run.
func (r *Recorder) Now() int64 { return int64(time.Since(r.began)) }

// Invoke records the start of op at the current time.
func (r *Recorder) Invoke(op *Op) {
	r.mu.Lock()
	defer r.mu.Unlock()
	op.Invoke, op.Offset = r.Now(), -1
	r.ops = append(r.ops, op)
	r.writeLocked(op.Client, struct {
		Event string `json:"event"`
		*Op
	}{"invoke", op})
}

// Return records the end of op at the current time, with its outcome.
func (r *Recorder) Return(op *Op, outcome Outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	op.Outcome, op.Return = outcome, r.Now()
	r.writeLocked(op.Client, struct {
		Event Outcome `json:"event"`
		*Op
	}{outcome, op})
	switch {
	case outcome == Info:
		op.Return = Never
	case outcome == OK && op.Kind.Writes():
		r.acked[op.Table] = max(r.acked[op.Table], op.Invoke)
	}
}

// AckedSince reports whether every table has acknowledged a write that began at or after moment.
func (r *Recorder) AckedSince(moment int64, tables ...string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range tables {
		if r.acked[t] < moment {
			return false
		}
	}
	return true
}

// HasCommitted reports whether an operation of a kind has succeeded; see Op.Counts.
func (r *Recorder) HasCommitted(kind Kind) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.ops, func(op *Op) bool { return op.Counts() && op.Kind == kind })
}

// Start records a new reader.
func (r *Recorder) Start(t *Trail) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trails = append(r.trails, t)
	r.writeLocked(t.Name, t)
}

// See records that a reader received an event at the current time.
func (r *Recorder) See(t *Trail, s Seen) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s.Reader, s.At = t.Name, r.Now()
	t.Seen = append(t.Seen, s)
	r.writeLocked(t.Name, &s)
}

func (r *Recorder) writeLocked(name string, line any) {
	if r.err != nil {
		return
	}
	f, err := r.fileLocked(name + ".jsonl")
	if err == nil {
		err = json.NewEncoder(f.w).Encode(line)
	}
	if err != nil {
		r.err = fmt.Errorf("record history of %s: %w", name, err)
	}
}

// Log returns a writer for a client's diagnostic log.
func (r *Recorder) Log(name string) io.Writer { return &clientLog{r, name + ".log"} }

type clientLog struct {
	recorder *Recorder
	name     string
}

// Write prefixes each line with the time since the start of the run.
func (l *clientLog) Write(p []byte) (int, error) {
	l.recorder.mu.Lock()
	defer l.recorder.mu.Unlock()
	f, err := l.recorder.fileLocked(l.name)
	if err != nil {
		return 0, err
	}
	fmt.Fprintf(f.w, "%.3f ", time.Duration(l.recorder.Now()).Seconds())
	return f.w.Write(p)
}

func (r *Recorder) fileLocked(name string) (*file, error) {
	if f := r.files[name]; f != nil {
		return f, nil
	}
	f, err := os.Create(filepath.Join(r.dir, name))
	if err != nil {
		return nil, err
	}
	r.files[name] = &file{f: f, w: bufio.NewWriter(f)}
	return r.files[name], nil
}

// Snapshot returns copies of the operations. Operations that have not returned have an unknown
// outcome. Call it after the clients have stopped.
func (r *Recorder) Snapshot() []Op {
	r.mu.Lock()
	defer r.mu.Unlock()
	ops := make([]Op, len(r.ops))
	for i, op := range r.ops {
		ops[i] = *op
		if op.Outcome == "" {
			ops[i].Outcome, ops[i].Return = Info, Never
		}
	}
	return ops
}

// Truncate forgets the outcomes and events that followed moment. Call it after the clients have
// stopped.
func (r *Recorder) Truncate(moment int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, op := range r.ops {
		if op.Return > moment {
			op.Outcome, op.Return = Info, Never
		}
	}
	for _, t := range r.trails {
		t.Seen = slices.DeleteFunc(t.Seen, func(s Seen) bool { return s.At > moment })
	}
}

// Trails returns the trails of all readers. Call it after the readers have stopped.
func (r *Recorder) Trails() []*Trail {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.trails
}

// Close flushes and closes the files. It returns the first recording error, joined with any errors
// from closing.
func (r *Recorder) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	errs := []error{r.err}
	for _, f := range r.files {
		errs = append(errs, f.w.Flush(), f.f.Close())
	}
	clear(r.files)
	return errors.Join(errs...)
}
