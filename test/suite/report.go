package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

const (
	module       = "kalamlog.dev/kalam"
	slowestCount = 20
)

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// name returns the package's directory and the top-level test.
func (e event) name() string {
	test, _, _ := strings.Cut(e.Test, "/")
	return "." + strings.TrimPrefix(e.Package, module) + " " + test
}

// report collects the results of a run.
type report struct {
	out     io.Writer
	output  map[string][]event // of running packages, without the tests that have passed
	ended   []event            // of top-level tests
	skipped []string           // names of the tests that were skipped, or have a subtest that was
}

// summarize reads events until their end, and prints each package as it finishes.
func summarize(events io.Reader, out io.Writer) (*report, error) {
	r := &report{out: out, output: map[string][]event{}}
	decoder := json.NewDecoder(events)
	for {
		var e event
		err := decoder.Decode(&e)
		if errors.Is(err, io.EOF) {
			r.printTotals()
			return r, nil
		}
		if err != nil {
			return nil, fmt.Errorf("read the output of go test: %w", err)
		}
		r.add(e)
	}
}

func (r *report) add(e event) {
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			r.output[e.Package] = append(r.output[e.Package], e)
		}
	case "pass", "fail", "skip":
		if e.Test == "" {
			r.endPackage(e)
		} else {
			r.endTest(e)
		}
	}
}

func (r *report) endTest(e event) {
	if e.Action != "fail" {
		r.output[e.Package] = slices.DeleteFunc(r.output[e.Package], func(line event) bool { return line.Test == e.Test })
	}
	if e.Action == "skip" && !slices.Contains(r.skipped, e.name()) {
		r.skipped = append(r.skipped, e.name())
	}
	if !strings.Contains(e.Test, "/") {
		r.ended = append(r.ended, e)
	}
}

// endPackage also prints the output of tests that never ended, which holds any panic or timeout.
func (r *report) endPackage(e event) {
	for _, line := range r.output[e.Package] {
		if e.Action == "fail" || strings.HasPrefix(line.Output, "ok  \t") {
			fmt.Fprint(r.out, line.Output)
		}
	}
	delete(r.output, e.Package)
}

func (r *report) printTotals() {
	slices.SortStableFunc(r.ended, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	fmt.Fprintln(r.out, "\nSlowest tests:")
	counts := map[string]int{}
	for i, e := range r.ended {
		counts[e.Action]++
		if i < slowestCount {
			fmt.Fprintf(r.out, "%6.1fs %s\n", e.Elapsed, e.name())
		}
	}
	fmt.Fprintf(r.out, "\n%d passed, %d failed, %d skipped\n", counts["pass"], counts["fail"], counts["skip"])
}
