package materializer

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// lengthOfRepeated costs about 5n steps and 2n bytes for a text of one byte.
func lengthOfRepeated(text expr.Node, n int64) expr.Node {
	return expr.Call{Name: "strlen", Args: []expr.Node{expr.Call{Name: "repeat", Args: []expr.Node{text, lit(big(n))}}}}
}

// propose applies a batch as it is, without the budget of a Writer.
func (l *ledger) propose(b *mutation.Batch) error {
	l.t.Helper()
	receipt, _ := l.Propose(context.Background(), mutation.EncodeBatch(b))
	_, err := decodeReceipt(receipt, nil)
	return err
}

func TestBudgetBoundsConditionsAssignmentsAndChecks(t *testing.T) {
	l := newLedger(t)
	def := usersTable(1)
	def.Checks = []catalog.Constraint{{Name: "long", Expr: expr.Encode(op(">=", expr.Call{Name: "strlen", Args: []expr.Node{
		expr.Call{Name: "repeat", Args: []expr.Node{column("name"), column("n")}},
	}}, lit(big(0))))}}
	users := l.createTable(def)
	l.mustWrite(l.row(users, mutation.Insert, big(1), str("a"), big(5)))
	costly := lengthOfRepeated(column("name"), 60_000_000)
	removal := l.key(users, mutation.Remove, big(1))
	removal.Where = op("=", costly, lit(big(1)))

	l.refused(problem.TooExpensive, removal)
	l.refused(problem.TooExpensive, l.patch(users, 1, "n", costly))
	l.refused(problem.TooExpensive, l.patch(users, 1, "n", lengthOfRepeated(lit(str("a")), 60_000_000)))
	l.refused(problem.TooExpensive, l.row(users, mutation.Insert, big(2), str("a"), big(60_000_000)))

	// Each of these mutations fits, but not all of them.
	var many []mutation.Mutation
	for range 2000 {
		many = append(many, l.patch(users, 1, "n", lengthOfRepeated(column("name"), 20_000)))
	}
	l.refused(problem.TooExpensive, many...)
	if got := l.rows(users); len(got) != 1 || !strings.HasPrefix(got[0], "[1 a 5]") {
		t.Errorf("refused batches have left %v", got)
	}
	l.mustWrite(many[:10]...)
}

// TestBudgetDoesNotDependOnTheCache applies the same batches to a replica that has compiled their
// expressions before and to one that has not.
func TestBudgetDoesNotDependOnTheCache(t *testing.T) {
	for _, warm := range []bool{false, true} {
		l := newLedger(t)
		users := l.createTable(usersTable(1))
		l.mustWrite(l.row(users, mutation.Insert, big(1), str("a"), big(5)))
		a := l.patch(users, 1, "n", lengthOfRepeated(lit(str("a")), 120_000))
		b := l.patch(users, 1, "n", lengthOfRepeated(lit(str("b")), 120_000))
		small := meter.AllowanceOf(1_000_000)
		if warm {
			l.mustWrite(a, b)
			for _, m := range []mutation.Mutation{a, b} {
				if err := l.propose(&mutation.Batch{Budget: small, Mutations: []mutation.Mutation{m}}); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := l.propose(&mutation.Batch{Budget: small, Mutations: []mutation.Mutation{a, b}}); !problem.Is(err, problem.TooExpensive) {
			t.Errorf("warm %t, two expressions: %v", warm, err)
		}
		if err := l.propose(&mutation.Batch{Budget: small, Mutations: []mutation.Mutation{a, a, a}}); err != nil {
			t.Errorf("warm %t, one expression three times: %v", warm, err)
		}
	}
}

func TestBatchesWithoutBudgetKeepTheirResult(t *testing.T) {
	l := newLedger(t)
	var logged bytes.Buffer
	l.m.logger = slog.New(slog.NewTextHandler(&logged, nil))
	users := l.createTable(usersTable(1))
	l.mustWrite(l.row(users, mutation.Insert, big(1), str("a"), big(5)))
	old := &mutation.Batch{Mutations: []mutation.Mutation{l.patch(users, 1, "n", lengthOfRepeated(column("name"), 20_000_000))}}

	l.m.budgetFrom = map[log.GroupID]log.Index{1: l.index + 2}
	if err := l.propose(old); err != nil || !strings.HasPrefix(l.rows(users)[0], "[1 a 20000000]") {
		t.Errorf("before budget_from: %v, %v", err, l.rows(users))
	}
	if !strings.Contains(logged.String(), "budget_from=1:4") {
		t.Errorf("the log does not name entry %d: %s", l.index, &logged)
	}
	if err := l.propose(old); !problem.Is(err, problem.TooExpensive) {
		t.Errorf("at budget_from: %v", err)
	}
}

func TestSharedParameterIsNotCopiedWithoutBound(t *testing.T) {
	l := newLedger(t)
	users := l.createTable(usersTable(1))
	many := make([]mutation.Mutation, 100_000)
	m := l.patch(users, 1, "name", lit(str(strings.Repeat("x", 1<<20))))
	for i := range many {
		many[i] = m
	}
	l.refused(problem.BodyTooLarge, many...)
}

func TestBudgetFormat(t *testing.T) {
	b := &mutation.Batch{Budget: meter.Allowance{Steps: 1, MaxSteps: 300, Bytes: 2}}
	raw := mutation.EncodeBatch(b)
	if want := "\x03\x01\xac\x02\x02" + string(mutation.EncodeBatch(&mutation.Batch{})[1:]); string(raw) != want {
		t.Errorf("got %x, want %x", raw, want)
	}
	if got, err := mutation.DecodeBatch(raw); err != nil || got.Budget != b.Budget {
		t.Errorf("got %+v, %v", got, err)
	}
}
