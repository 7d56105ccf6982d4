package check

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/chaos/history"
)

// listHistory parses transactions such as "ok 1=a 2+ab": one that saw list 1 as [a], and appended b to list 2.
func listHistory(text string) (ops []history.Op) {
	for transaction := range strings.SplitSeq(text, ",") {
		words := strings.Fields(transaction)
		op := history.Op{Kind: history.Lists, ID: len(ops), Outcome: history.Outcome(words[0])}
		for _, w := range words[1:] {
			op.Lists = append(op.Lists, history.ListStep{Key: int(w[0] - '0'), Appended: w[1] == '+', Items: strings.Split(w[2:], "")})
		}
		ops = append(ops, op)
	}
	return ops
}

func TestSerializable(t *testing.T) {
	for _, c := range []struct{ name, history, want string }{
		{"serial", "ok 1=a 2+b 2+bc 2=bc, ok 2= 1+a, ok 1=a 2=, ok 1+ad 2=bc", ""},
		{"skew with a rollback", "ok 1= 2+a, fail 2= 1+b", ""},
		{"skew with an unseen outcome", "ok 1= 2+a, info 2= 1+b", ""},
		{"skew with a seen outcome", "ok 1= 2+a, info 2= 1+b, ok 1=b", "cycle"},
		{"write skew", "ok 1= 2+a, ok 2= 1+b", "cycle"},
		{"write cycle", "ok 1+a 2+cd, ok 1+ab 2+c", "cycle"},
		{"circular flow", "ok 1+a 2=b, ok 2+b 1=a", "cycle"},
		{"intermediate read", "ok 1+a 1+ab, ok 1=a", "cycle"},
		{"read skew", "ok 1+a 2+b, ok 1= 2=b", "cycle"},
		{"read-only anomaly", "ok 2= 1+a, ok 2+b, ok 1= 2=b", "cycle"},
		{"lost update", "ok 1+a, ok 1+b", "diverges"},
		{"aborted read", "fail 1+a, ok 1=a", "not committed"},
		{"repeated append", "ok 1+a, ok 1=aa", "twice"},
		{"own write is missing", "ok 1+a 1=", "change from"},
	} {
		got := Serializable(listHistory(c.history))
		if (len(got) == 0) != (c.want == "") || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, got, c.want)
		}
	}
}
