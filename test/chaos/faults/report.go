package faults

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/test/chaos/check"
	"kalamlog.dev/kalam/test/chaos/history"
	"kalamlog.dev/kalam/test/chaos/load"
)

// Report is the result of a run.
type Report struct {
	Seed    uint64
	Nodes   int
	Results []Result
}

// Result is the result of one fault.
type Result struct {
	Fault      string
	Ops        int
	Outcomes   map[history.Outcome]int
	Succeeded  map[history.Kind]int
	Codes      map[string]int // error codes of the operations that did not succeed
	Retried    map[string]int // last errors of the operations that were retried
	Changes    int            // number of changes in the logs
	Paused     time.Duration  // longest write pause on any table during the fault
	Healed     time.Duration  // from the end of the fault until every table took a new write
	Violations []check.Violation
	Notes      []string
}

func (r *Result) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

func (r *Result) violate(rule, format string, args ...any) {
	r.Violations = append(r.Violations, check.Violation{Check: rule, What: fmt.Sprintf(format, args...)})
}

// measure counts operations, changes and pauses.
func (r *Result) measure(ops []history.Op, window check.Fault, logs map[string]history.Log) {
	r.Ops, r.Outcomes, r.Codes, r.Retried = len(ops), map[history.Outcome]int{}, map[string]int{}, map[string]int{}
	r.Succeeded = map[history.Kind]int{}
	for i := range ops {
		r.Outcomes[ops[i].Outcome]++
		if ops[i].Counts() {
			r.Succeeded[ops[i].Kind]++
		}
		if ops[i].Retried != "" {
			r.Retried[ops[i].Retried]++
		}
		if ops[i].Code != "" {
			r.Codes[ops[i].Code]++
		}
	}
	for _, log := range logs {
		for _, changes := range log {
			r.Changes += len(changes)
		}
	}
	r.Paused, _ = check.LongestPause(ops, window.Began, window.Ended, load.Tables()...)
	r.Healed, _ = check.Resumed(ops, window.Ended, load.Tables()...)
}

// line formats the result as a few lines of progress output.
func (r *Result) line() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d operations: %d ok, %d failed, %d unknown; %d changes; longest pause %s, first write after the end %s; %d violations",
		r.Ops, r.Outcomes[history.OK], r.Outcomes[history.Fail], r.Outcomes[history.Info], r.Changes, duration(r.Paused), duration(r.Healed), len(r.Violations))
	b.WriteString(counts("\n   not ok:", r.Codes))
	b.WriteString(counts("\n   sent again after:", r.Retried))
	return b.String() + "\n   " + r.details()
}

// details returns the notes and violations.
func (r *Result) details() string {
	lines := slices.Clone(r.Notes)
	for _, v := range r.Violations {
		lines = append(lines, "VIOLATION "+v.String())
	}
	return strings.Join(lines, "\n   ")
}

func counts(title string, of map[string]int) string {
	if len(of) == 0 {
		return ""
	}
	var parts []string
	for _, code := range slices.Sorted(maps.Keys(of)) {
		parts = append(parts, fmt.Sprintf(" %s %d", code, of[code]))
	}
	return title + strings.Join(parts, ",")
}

func duration(d time.Duration) string {
	return d.Round(10 * time.Millisecond).String()
}

func (r *Report) add(result Result) { r.Results = append(r.Results, result) }

// Violations returns the number of violations.
func (r *Report) Violations() (n int) {
	for i := range r.Results {
		n += len(r.Results[i].Violations)
	}
	return n
}

// WriteMarkdown writes the summary table of a run. docs/internals/reliability.md lists the pauses measured in
// one run.
func (r *Report) WriteMarkdown(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "Nodes: %d. Seed: %d.\n\n", r.Nodes, r.Seed)
	b.WriteString("| fault | operations | ok | failed | unknown | changes | transfers | view reads | jobs | transactions | large | longest pause of writes | first after its end | violations |\n")
	b.WriteString("|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|\n")
	for i := range r.Results {
		x := &r.Results[i]
		if x.Ops == 0 {
			fmt.Fprintf(&b, "| %s | | | | | | | | | | | | | %d |\n", x.Fault, len(x.Violations))
			continue
		}
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %d | %d | %d | %d | %d | %d | %d | %s | %s | %d |\n", x.Fault, x.Ops, x.Outcomes[history.OK], x.Outcomes[history.Fail],
			x.Outcomes[history.Info], x.Changes, x.Succeeded[history.Transfer], x.Succeeded[history.Audit], x.Succeeded[history.Complete], x.Succeeded[history.Pay],
			x.Succeeded[history.Deliver], duration(x.Paused), duration(x.Healed), len(x.Violations))
	}
	for i := range r.Results {
		for _, v := range r.Results[i].Violations {
			fmt.Fprintf(&b, "\n- %s: %s", r.Results[i].Fault, v)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
