package archiving

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/log"
)

// runOf returns a run whose indexes equal its times. A base of 0 means none.
func runOf(id, parent string, from, base, to int64) run {
	at := func(n int64) point { return point{Indexes: []log.Index{log.Index(n)}, Time: n} }
	r := run{ID: id, Parent: parent, Cluster: "c", Started: from, From: at(from), To: at(to)}
	if base != 0 {
		r.Base = new(at(base))
	}
	return r
}

func TestChoose(t *testing.T) {
	first := runOf("a", "", 10, 12, 20)
	chain := []run{runOf("c", "b", 30, 33, 40), runOf("b", "a", 20, 0, 30), first}
	gap := []run{runOf("b", "", 30, 31, 40), first}
	copied := []run{runOf("b", "a", 15, 0, 40), first}
	deposed := slices.Clone(copied)
	deposed[0].Node = 2
	at := func(n int64) Target { return Target{Time: time.UnixMicro(n)} }
	for name, c := range map[string]struct {
		runs []run
		to   Target
		want string
	}{
		"latest":              {chain, Target{}, "[c-40] []"},
		"before a base":       {chain, at(32), "[a-20 b-30 c-40]"},
		"position":            {chain, Target{Position: log.PositionOf(log.Part{Group: 1, Index: 34})}, "[c-40]"},
		"too early":           {chain, at(11), "not in any range"},
		"too late":            {chain, at(41), "not in any range"},
		"in a gap":            {gap, at(25), "not in any range"},
		"after a gap":         {gap, Target{}, "[b-40] []"},
		"no base after a gap": {[]run{runOf("b", "", 30, 0, 40), first}, Target{}, "[a-20] [later writes"},
		"damaged end":         {[]run{{ID: "b", damage: errChecksum}, first}, Target{}, "is damaged"},
		"former leader":       {deposed, at(18), "[a-15 b-40]"},
		"copy":                {copied, Target{}, "ambiguous"},
		"before the copy":     {copied, at(14), "[a-15 b-40]"},
		"name of a range":     {chain, Target{Source: "a"}, "[c-40]"},
		"selected":            {copied, Target{Source: "a"}, "[a-20]"},
	} {
		route, warnings, err := c.to.choose(historiesOf(c.runs))
		var ends []string
		for _, r := range route {
			ends = append(ends, fmt.Sprint(r.ID, "-", r.To.Time))
		}
		if got := fmt.Sprint(ends, warnings, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestNeededSince(t *testing.T) {
	runs := []run{runOf("d", "c", 30, 33, 40), runOf("c", "b", 20, 0, 30), runOf("b", "", 10, 12, 20), runOf("a", "", 1, 2, 5)}
	for cutoff, want := range map[int64]string{5: "abcd", 6: "bcd", 32: "bcd", 33: "d"} {
		if got := strings.Join(slices.Sorted(maps.Keys(neededSince(runs, cutoff))), ""); got != want {
			t.Errorf("since %d: %s, want %s", cutoff, got, want)
		}
	}
}

func TestParseTarget(t *testing.T) {
	want := time.Date(2027, 1, 31, 14, 5, 0, 0, time.UTC)
	for _, text := range []string{
		"2027-01-31T14:05:00Z", "2027-01-31 14:05", "2027-01-31T14:05Z", "2027-01-31 15:05+01", "2027-01-31 15:05:00.000+01:00",
		"2027-01-31 14:05:00 UTC", "2027-01-31 14:05 utc", "2027-01-31 15:05:00 +0100 CET", "2027-01-31T14:05:00,000000000+00:00",
		"Sun Jan 31 14:05:00 UTC 2027", "90 minutes ago", "1h30m ago",
	} {
		if got, err := ParseTarget(text, want.Add(90*time.Minute)); err != nil || !got.Time.Equal(want) {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "0", "4711", "infinity", "0001-01-01", "2027-02-30", "2027-01-31 14:05:00 CET", "long ago"} {
		if got, err := ParseTarget(text, want); err == nil {
			t.Errorf("%q is accepted as %v", text, got)
		}
	}
}

func FuzzDecodeEntries(f *testing.F) {
	f.Add(appendEntry(nil, log.Entry{Index: 7, Data: []byte("entry")}))
	f.Fuzz(func(t *testing.T, content []byte) {
		entries, err := decodeEntries(content)
		var again []byte
		for _, e := range entries {
			again = appendEntry(again, e)
		}
		if err == nil && !bytes.Equal(again, content) {
			t.Errorf("%x is encoded as %x", content, again)
		}
	})
}
