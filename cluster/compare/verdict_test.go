package compare

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// reportOf compares one span for each word of contents. Each letter of roles is a node: f is a
// founder, v another voter, r a read replica, and x a voter that does not answer. Each letter of a
// word is what that node has; ? is a span that it cannot read.
func reportOf(roles, contents string) *report {
	var members []log.Member
	for i, role := range roles {
		members = append(members, log.Member{Replica: log.ReplicaID(i + 1), Voter: role != 'r'})
	}
	r := newReport(members, func() *catalog.Catalog { return nil })
	words := strings.Fields(contents)
	replies := map[log.NodeID]spansReply{}
	for i, role := range roles {
		if role == 'x' {
			r.exclude(log.NodeID(i+1), errBehind)
			continue
		}
		reply := spansReply{Founder: role == 'f', Digests: make([]*log.Digest, len(words))}
		for n, word := range words {
			if word[i] != '?' {
				reply.Digests[n] = &log.Digest{Changes: uint64(word[i])}
			}
		}
		replies[log.NodeID(i+1)] = reply
	}
	one := span{End: 1, table: &catalog.Table{Namespace: "app", Name: "t"}}
	r.mergeSpans(slices.Repeat([]span{one}, len(words)), replies)
	return r
}

func TestVotersDecideWhoHasDiverged(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ roles, contents, want string }{
		"all are equal":                     {"ffr", "aaa", "[]"},
		"read replicas have no say":         {"frr", "abb", "[2 3]"},
		"a majority":                        {"fff", "baa", "[1]"},
		"a majority without a founder":      {"vvv", "aab", "[3]"},
		"a founder breaks a tie":            {"vf", "ba", "[1]"},
		"a tie of founders":                 {"ff", "ab", "undecided"},
		"the only founder is outvoted":      {"fvv", "abb", "undecided"},
		"each is outvoted once":             {"fff", "baa aba aab", "undecided"},
		"a voter is down":                   {"ffx", "ab-", "undecided"},
		"a voter cannot read the changes":   {"fff", "ab?", "undecided"},
		"retention has removed equal spans": {"fff", "?aa aab", "[3]"},
	} {
		got := "undecided"
		if diverged, decided := reportOf(c.roles, c.contents).decide(); decided {
			var nodes []log.NodeID
			for _, m := range diverged {
				nodes = append(nodes, m.Replica.Node())
			}
			got = fmt.Sprint(nodes)
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestBatchesMayDifferOnlyByCompaction(t *testing.T) {
	t.Parallel()
	one := log.Digest{Changes: 1, Batches: 2, BatchBytes: 100}
	for name, c := range map[string]struct {
		other   log.Digest
		differs bool
	}{
		"other contents":           {log.Digest{Changes: 1, Batches: 3, BatchBytes: 100}, true},
		"a former compaction":      {log.Digest{Changes: 1, Batches: 3, BatchBytes: 60}, false},
		"batches of other entries": {log.Digest{Changes: 4, Batches: 3, BatchBytes: 60}, true},
	} {
		values := span{table: &catalog.Table{}}.values([]log.Digest{one, c.other})
		if (values[0] != values[1]) != c.differs {
			t.Errorf("%s: %v", name, values)
		}
	}
}
