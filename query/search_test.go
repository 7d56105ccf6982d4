package query

import (
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestTransfersKeepTheSum moves money between accounts in statements whose condition reads an
// account with a subquery: no account may go below zero, and the sum stays.
func TestTransfersKeepTheSum(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.exec("CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER)")
	s.exec("INSERT INTO accounts SELECT range, 50 FROM range(6)")
	var wg sync.WaitGroup
	for w := range 8 {
		random := rand.New(rand.NewPCG(1, uint64(w)))
		wg.Go(func() {
			for range 12 {
				from := random.IntN(6)
				_, err := s.run(`UPDATE accounts SET balance = balance + CASE WHEN id = $1 THEN -$3 ELSE $3 END
					WHERE id IN ($1, $2) AND (SELECT balance FROM accounts WHERE id = $1) >= $3`,
					integerParam(from), integerParam((from+1+random.IntN(5))%6), integerParam(1+random.IntN(40)))
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	if got := s.exec("SELECT sum(balance)::INTEGER, min(balance) >= 0 FROM accounts").lines(); got != "300 | true\n" {
		t.Error(got, s.exec("SELECT * FROM accounts").lines())
	}
}

// TestSearchedCountersEndWithTheExactSum increments by values that a query reads, which is exact
// only if what was read still holds when it is written.
func TestSearchedCountersEndWithTheExactSum(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.exec("CREATE TABLE c (id TEXT PRIMARY KEY, n INTEGER); INSERT INTO c VALUES ('a', 0), ('b', 0)")
	const writers, each = 8, 10
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			for i := range each {
				key := string("ab"[i%2])
				if _, err := s.run("UPDATE c SET n = (SELECT o.n + 1 FROM c AS o WHERE o.id = c.id) WHERE id = $1", datum.TextOf(key)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	if got := s.exec("SELECT sum(n)::INTEGER FROM c").lines(); got != strconv.Itoa(writers*each)+"\n" {
		t.Error(got)
	}
}
