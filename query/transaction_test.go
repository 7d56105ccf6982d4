package query

import (
	"math/rand/v2"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestTransactionsMoveMoneyWhole transfers between accounts in transactions that a constraint
// refuses when an account would go below zero, some of them with a statement that searches its row.
// Each transfer is also noted: notes and balances must agree.
func TestTransactionsMoveMoneyWhole(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.exec("CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER CHECK (balance >= 0)); CREATE TABLE notes (id TEXT PRIMARY KEY DEFAULT ulid(), a INTEGER, n INTEGER)")
	s.exec("INSERT INTO accounts SELECT range, 20 FROM range(5)")
	withdraw := []string{
		"UPDATE accounts SET balance = balance - $3 WHERE id = $1",
		"UPDATE accounts SET balance = (SELECT balance - $3 FROM accounts WHERE id = $1) WHERE id = $1",
	}
	var wg sync.WaitGroup
	for w := range 6 {
		random := rand.New(rand.NewPCG(2, uint64(w)))
		wg.Go(func() {
			for i := 0; i < 10; i++ {
				from := random.IntN(5)
				_, err := s.run("BEGIN;"+withdraw[i%2]+";UPDATE accounts SET balance = balance + $3 WHERE id = $2; INSERT INTO notes (a, n) VALUES ($1, -$3), ($2, $3); COMMIT",
					integerParam(from), integerParam((from+1+random.IntN(4))%5), integerParam(1+random.IntN(15)))
				if problem.Is(err, problem.Serialization) { // others came first each time
					i--
				} else if err != nil && !problem.Is(err, problem.CheckViolation) {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	if got := s.exec("SELECT sum(balance)::INTEGER FROM accounts").lines(); got != "100\n" {
		t.Error("sum", got)
	}
	if got := s.exec("SELECT a.id FROM accounts a WHERE balance <> 20 + (SELECT coalesce(sum(n), 0) FROM notes WHERE a = a.id)").lines(); got != "" {
		t.Error("accounts that differ from their notes:", got)
	}
	if got := s.exec("SELECT count(*) > 0 FROM notes").lines(); got != "true\n" {
		t.Error("no transfer was made")
	}
}

// TestTransactionsReadWhatTheyWrote: a query in a transaction takes a value that the transaction
// has just changed, while others do the same. It must be the value that the row really gets.
func TestTransactionsReadWhatTheyWrote(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.exec("CREATE TABLE c (id INTEGER PRIMARY KEY, n INTEGER, seen INTEGER); INSERT INTO c VALUES (1, 0, 0), (2, 0, 0)")
	const clients, each = 6, 8
	var wg sync.WaitGroup
	for w := range clients {
		wg.Go(func() {
			for done := 0; done < each; {
				_, err := s.run("BEGIN; UPDATE c SET n = n + 1 WHERE id = $1; UPDATE c SET seen = (SELECT max(n) FROM c WHERE id = $1) WHERE id = $1; COMMIT", integerParam(1+w%2))
				if err == nil {
					done++
				} else if !problem.Is(err, problem.Serialization) {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	if got := s.exec("SELECT n, seen FROM c ORDER BY id").lines(); got != "24 | 24\n24 | 24\n" {
		t.Error(got)
	}
}
