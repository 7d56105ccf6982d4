package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

// line is a line of the table, which has a column for each result.
type line struct {
	name, target string
	value        func(*result) string
}

func rowCount(count func(tally) int64) func(*result) string {
	return func(r *result) string { return strconv.FormatInt(r.total(count), 10) }
}

func goal(value string, met bool) string {
	if met {
		return value
	}
	return value + " (missed)"
}

var lines = []line{
	{"", "target", (*result).title},
	{"duplicated rows", "gate: 0", rowCount(func(t tally) int64 { return t.duplicated })},
	{"lost rows", "gate: 0", rowCount(func(t tally) int64 { return t.lost })},
	{"refused but stored", "gate: 0", rowCount(func(t tally) int64 { return t.forbidden })},
	{"elections", "gate: 0", func(r *result) string { return strconv.Itoa(r.elections) }},
	{"dead nodes", "gate: 0", func(r *result) string { return strconv.Itoa(len(r.deaths)) }},
	{"peak memory, MiB", fmt.Sprintf("gate: %d", memoryLimit>>20), func(r *result) string { return strconv.FormatInt(r.memory>>20, 10) }},
	{"unflushed log, MiB", fmt.Sprintf("gate: %d", unflushedLimit>>20), func(r *result) string { return strconv.FormatInt(r.unflushed>>20, 10) }},
	{"useful throughput", fmt.Sprintf("goal: %.0f %%", 100*throughputGoal), func(r *result) string {
		sum := 0.0
		for _, t := range r.tallies {
			sum += t.share
		}
		return goal(fmt.Sprintf("%.0f %%", 100*sum), sum > throughputGoal)
	}},
	{"  by workload", "", func(r *result) string {
		var shares []string
		for _, t := range r.tallies[:len(r.tallies)-1] { // the last is the bystander's
			shares = append(shares, fmt.Sprintf("%.0f", 100*t.share))
		}
		return strings.Join(shares, "+")
	}},
	{"bystander's p99", "goal: " + latencyGoal.String(), func(r *result) string {
		return goal(r.p99.Round(time.Millisecond).String(), r.p99 < latencyGoal)
	}},
	{"normal after", "goal: " + recoveryGoal.String(), func(r *result) string {
		if r.recovery >= longestRecovery {
			return goal("over "+longestRecovery.String(), false)
		}
		return goal(r.recovery.Round(100*time.Millisecond).String(), r.recovery <= recoveryGoal)
	}},
	{"acknowledged rows", "", rowCount(func(t tally) int64 { return t.acknowledged })},
	{"live queries accepted", "", func(r *result) string { return strconv.FormatInt(r.liveQueries, 10) }},
}

// report prints the results, and returns an error for each gate that has failed.
func report(results []result, out io.Writer) error {
	if len(results) == 0 {
		return nil
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, l := range lines {
		fmt.Fprintf(table, "%s\t%s", l.name, l.target)
		for i := range results {
			fmt.Fprintf(table, "\t%s", l.value(&results[i]))
		}
		fmt.Fprintln(table)
	}
	failures := []error{table.Flush()}
	for _, r := range results {
		if r.uncapped != nil {
			fmt.Fprintf(out, "%s: NO MEMORY CAP, so the gate is the peak resident memory: %v\n", r.title(), r.uncapped)
		}
		for _, name := range slices.Sorted(maps.Keys(r.errors)) {
			if err := r.errors[name]; err != nil {
				fmt.Fprintf(out, "%s: first error of %s: %.200s\n", r.title(), name, err.Error())
			}
		}
		for _, violation := range r.violations() {
			failures = append(failures, fmt.Errorf("%s: %s", r.title(), violation))
		}
	}
	return errors.Join(failures...)
}
