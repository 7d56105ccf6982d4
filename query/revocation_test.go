package query

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/revision"
)

// overtakenLog runs a statement between the authorization of u's next write and its proposal.
type overtakenLog struct {
	*log.Log
	stack     *stack
	statement string
	proposals int // of u
}

func (l *overtakenLog) overtake(batch []byte) {
	if b, _ := mutation.DecodeBatch(batch); b.Caller == "u" {
		l.proposals++
		if l.proposals == 1 {
			l.stack.exec(l.statement)
		}
	}
}

func (l *overtakenLog) ProposeTo(ctx context.Context, g log.GroupID, batch []byte, o log.ProposeOptions) (log.Receipt, error) {
	l.overtake(batch)
	return l.Log.ProposeTo(ctx, g, batch, o)
}

// ProposeAll lets the first batch pass, as if it had filled an entry.
func (l *overtakenLog) ProposeAll(ctx context.Context, g log.GroupID, batches [][]byte, o log.ProposeOptions) []log.Answer {
	first := l.Log.ProposeAll(ctx, g, batches[:1], o)
	l.overtake(batches[0])
	return append(first, l.Log.ProposeAll(ctx, g, batches[1:], o)...)
}

// eachGrouping runs a test with guardedTable in the group of the catalog, and in another one.
func eachGrouping(t *testing.T, test func(*testing.T, *stack, *overtakenLog)) {
	for _, groups := range []int{1, 3} {
		t.Run(fmt.Sprint(groups, " groups"), func(t *testing.T) {
			s := openGroups(t, groups)
			l := &overtakenLog{Log: s.log, stack: s}
			s.must(s.Close())
			s.writer = s.state.Writer(l)
			s.openEngine()
			s.exec(guardedTable + "; CREATE USER other")
			if g := s.state.Catalog().GroupOf(s.upserts(0)[0].Mutations[0].Partition); (g > 1) != (groups > 1) {
				t.Fatalf("the table is in group %d", g)
			}
			test(t, s, l)
		})
	}
}

// upserts returns batches of the row API in which u sets n in guardedTable.
func (s *stack) upserts(values ...int64) (all []*mutation.Batch) {
	t, _, authorize, err := s.Writable(as("u"), identity.Caller{Name: "u"}, identity.Insert|identity.Update, "s", "o")
	s.must(err)
	order := new(revision.Order)
	for _, n := range values {
		m, err := t.RowMutation(mutation.Upsert, []datum.Value{datum.IntOf(datum.Integer, 1), datum.TextOf("ok"), datum.IntOf(datum.Integer, n)})
		s.must(err)
		all = append(all, &mutation.Batch{Caller: "u", Mutations: []mutation.Mutation{m}, Authorize: authorize, Order: order})
	}
	return all
}

const incrementGuarded = "UPDATE s.o SET n = n + 1 WHERE id = 1 RETURNING body"

func TestWriteIsNotAppliedAfterARevocation(t *testing.T) {
	t.Parallel()
	eachGrouping(t, func(t *testing.T, s *stack, l *overtakenLog) {
		check := func(w [2]string, sql string, code problem.Code) {
			l.statement, l.proposals = w[0], 0
			var err error
			if sql == "" {
				_, err = s.Write(as("u"), s.upserts(7)[0])
			} else {
				err = s.Run(as("u"), Request{SQL: sql}, &collect{})
			}
			// A policy hides the row from an UPDATE, which is no error.
			if n := s.exec("SELECT n FROM s.o").lines(); n != "0\n" || l.proposals == 0 || err != nil && !problem.Is(err, code) {
				t.Fatalf("%q overtaken by %s: n = %s, %v", sql, w[0], n, err)
			}
			s.exec(w[1])
		}
		revoke := withdrawals[0]
		check(revoke, "BEGIN; SAVEPOINT a; "+incrementGuarded+"; COMMIT", problem.Serialization)
		check([2]string{"BEGIN; " + revoke[0] + "; COMMIT", revoke[1]}, incrementGuarded, problem.Forbidden)
		s.stopLocks() // a policy could not overtake a proposal that holds locks
		for _, sql := range []string{incrementGuarded, "BEGIN; " + incrementGuarded + "; COMMIT", ""} {
			check(revoke, sql, problem.Forbidden)
			check(withdrawals[2], sql, problem.Forbidden)
		}
		s.exec("CREATE POLICY p ON s.o USING (true); " + withdrawals[2][0])
		check([2]string{"ALTER POLICY p ON s.o USING (false)", withdrawals[2][1]}, "", problem.Forbidden)
		s.exec("CREATE USER u; ALTER TABLE s.o OWNER TO u")
		check([2]string{"ALTER TABLE s.o OWNER TO other", "SELECT 1"}, "DROP TABLE s.o", problem.Forbidden)
	})
}

func TestCommitNeedsTheRoleThatAPolicyNames(t *testing.T) {
	t.Parallel()
	eachGrouping(t, func(t *testing.T, s *stack, l *overtakenLog) {
		s.exec("CREATE ROLE editors; CREATE USER u IN ROLE editors; CREATE POLICY p ON s.o TO editors USING (true)")
		l.statement = "REVOKE editors FROM u"
		err := s.Run(as("u"), Request{SQL: "BEGIN; SAVEPOINT a; " + incrementGuarded + "; COMMIT"}, &collect{})
		if n := s.exec("SELECT n FROM s.o").lines(); n != "0\n" || l.proposals == 0 {
			t.Errorf("n = %s after %d proposals: %v", n, l.proposals, err)
		}
	})
}

func TestOnlyRevocationsRepeatTheWritesOfOthers(t *testing.T) {
	t.Parallel()
	eachGrouping(t, func(t *testing.T, s *stack, l *overtakenLog) {
		n := 0
		check := func(statement, sql string, proposals int) {
			l.statement, l.proposals, n = statement, 0, n+1
			s.must(s.Run(as("u"), Request{SQL: sql, IdempotencyKey: strconv.Itoa(n)}, &collect{}))
			if got := s.exec("SELECT n FROM s.o").lines(); got != fmt.Sprintln(n) || l.proposals != proposals {
				t.Errorf("%s overtaken by %s: n = %s after %d proposals", sql, statement, got, l.proposals)
			}
		}
		for _, form := range []string{"%s", "BEGIN; %s; COMMIT", "BEGIN; SAVEPOINT a; %s; COMMIT"} {
			check("ALTER USER other NOLOGIN; ALTER USER other LOGIN", fmt.Sprintf(form, incrementGuarded), 2)
		}
		s.stopLocks()
		check(`CREATE USER ann; CREATE TOKEN 't' FOR ann; CREATE TABLE x (id INT PRIMARY KEY); GRANT ALL ON x TO ann;
			ALTER TABLE x ADD COLUMN c INT; DROP TABLE x`, incrementGuarded, 1)
	})
}

func TestRetriedWritesKeepTheirOrder(t *testing.T) {
	t.Parallel()
	eachGrouping(t, func(t *testing.T, s *stack, l *overtakenLog) {
		l.statement = "ALTER USER other NOLOGIN"
		batches, later, retried := s.upserts(1, 2, 3, 4), make(chan error, 1), false
		batches[0].Authorize = func(context.Context) error {
			if l.proposals == 1 { // the last write arrives before the retry of the second and third
				retried = true
				go func() {
					_, err := s.Write(as("u"), batches[3])
					later <- err
				}()
				<-time.After(100 * time.Millisecond)
			}
			return nil
		}
		all, err := s.WriteAll(as("u"), batches[:3], log.ProposeOptions{})
		s.must(err)
		for i, w := range all {
			if w.Err != nil || w.Receipt.Applied[0].Offset != log.Offset(i+1) {
				t.Errorf("write %d: %+v", i, w)
			}
		}
		if !retried {
			t.Fatal("nothing was retried")
		}
		s.must(<-later)
		if n := s.exec("SELECT n FROM s.o").lines(); n != "4\n" {
			t.Errorf("n = %s", n)
		}
	})
}

// The node applies nothing until the write has been authorized with the old privileges.
func TestDemotedAdministratorCannotWriteOnALaggingNode(t *testing.T) {
	t.Parallel()
	first, lagging, fold := openPair(t)
	m, err := first.state.Catalog().TableByID(catalog.SystemCluster).RowMutation(mutation.Upsert,
		[]datum.Value{datum.TextOf(materializer.FeatureProperty), datum.TextOf(feature.Latest.String())})
	first.must(err)
	_, err = first.writer.Write(t.Context(), &mutation.Batch{Mutations: []mutation.Mutation{m}})
	first.must(err)
	first.exec(guardedTable + "; CREATE USER adm SUPERUSER")
	_, err = lagging.log.Barrier(t.Context())
	lagging.must(err)
	caller, err := lagging.state.Catalog().Rights().Caller("adm", identity.Login{}, 0)
	lagging.must(err)
	b := lagging.upserts(7)[0]
	fold.paused.Lock()
	resume := sync.OnceFunc(fold.paused.Unlock)
	defer resume()
	first.exec("ALTER USER adm NOSUPERUSER")
	b.Authorize = func(ctx context.Context) error {
		defer resume()
		return lagging.Policies().Authorize(ctx, &caller, nil)
	}
	if _, err := lagging.Write(identity.NewContext(t.Context(), caller), b); !problem.Is(err, problem.Forbidden) {
		t.Errorf("got %v", err)
	}
}
